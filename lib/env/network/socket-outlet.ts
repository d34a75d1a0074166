import { writeSync } from 'node:fs';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

/**
 * Writes directly to a socket's file descriptor. This skips the socket's Node.js stream, which
 * accounts for a tenth of the cost of a short request.
 *
 * The stream is still used in these cases:
 * - The kernel does not accept all bytes at once. The rest, and all later writes, then go through the stream
 *   until it has drained.
 * - The socket uses TLS, or the system is Windows.
 */
export class SocketOutlet {
  readonly #socket: Socket;
  readonly #isEncrypted: boolean;
  readonly #descriptor: number;
  readonly #onWritten: (() => void) | undefined;

  /**
   * @param onDrain called when no more output is waiting to be sent. It is not called for a TLS socket;
   * listen for that socket's `drain` event instead.
   */
  constructor(socket: Socket, onDrain = (): void => {}) {
    this.#socket = socket;
    this.#isEncrypted = socket instanceof TLSSocket;
    this.#descriptor = this.#isEncrypted ? -1 : descriptorOf(socket);
    this.#onWritten = this.#isEncrypted ? undefined : () => this.isBusy || onDrain();
  }

  /**
   * Whether output is backed up because the client is not reading it.
   *
   * Usually, any buffered output counts. But an open TLS socket buffers every write briefly, even for a fast
   * client. For such a socket, only output that reaches the high-water mark counts.
   */
  get isBusy(): boolean {
    return this.#isEncrypted && !this.#socket.writableEnded
      ? this.#socket.writableNeedDrain
      : this.#socket.writableLength > 0;
  }

  write(bytes: Buffer, start: number, end: number): void {
    const socket = this.#socket;
    // Never write to a destroyed socket: its descriptor number may already have been reused for a file.
    if (socket.destroyed) return;
    const isIdle = socket.writableLength === 0;
    const taken = isIdle && this.#descriptor >= 0 ? this.#writeAtOnce(bytes, start, end) : 0;
    if (start + taken === end) return;
    const rest = bytes.subarray(start + taken, end);
    // Give the socket a copy, because the caller will overwrite `bytes`. A TLS socket with nothing queued
    // needs no copy, because it encrypts the bytes before `write` returns.
    socket.write(isIdle && this.#isEncrypted ? rest : Buffer.from(rest), this.#onWritten);
  }

  #writeAtOnce(bytes: Buffer, start: number, end: number): number {
    try {
      return writeSync(this.#descriptor, bytes, start, end - start);
    } catch {
      // The kernel's buffer is full or the connection is broken. Report that nothing was written: the caller
      // then writes through the socket's stream, which waits or reports the error.
      return 0;
    }
  }
}

/** Returns a socket's file descriptor. It is negative if the socket is closed or has none, as on Windows. */
export function descriptorOf(socket: Socket): number {
  return (socket as { readonly _handle?: { readonly fd?: number } | null })._handle?.fd ?? -1;
}
