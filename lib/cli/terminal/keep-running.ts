import type { Writable } from 'node:stream';

/**
 * Keeps the terminal from stopping this process, for work whose pause would harm others. Node.js writes to a terminal
 * synchronously, so Ctrl-S or a hanging SSH connection would block the event loop.
 * @param onSuspend is called for Ctrl-Z, which then has no other effect.
 */
export function keepRunning(stderr: Writable, onSuspend: () => void): void {
  (stderr as { _handle?: { setBlocking?: (isBlocking: boolean) => void } })._handle?.setBlocking?.(false);
  process.on('SIGTSTP', onSuspend);
}
