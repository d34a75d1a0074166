import { writeSync } from 'node:fs';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

/**
 * Writes directly to a socket's file descriptor, because the socket's stream accounts for a tenth of the cost
 * of a short request.
 *
 * If the kernel does not take all bytes at once, writes go through the stream until it has drained. With TLS,
 * and on Windows, they always do.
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
   * Whether output is backed up because the client is not reading. An open TLS socket buffers every write
   * briefly, so there only output that reaches the high-water mark counts.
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
      // The kernel's buffer is full or the connection is broken. The socket's stream then waits, or reports
      // the error.
      return 0;
    }
  }
}

/** Returns a socket's file descriptor. It is negative if the socket is closed or has none, as on Windows. */
export function descriptorOf(socket: Socket): number {
  return (socket as { readonly _handle?: { readonly fd?: number } | null })._handle?.fd ?? -1;
}
