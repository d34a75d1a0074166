/**
 * Reads the body of a long response directly from the socket, into reused buffers. node:http would allocate
 * two buffers for every 64 KiB. On a large heap, the resulting garbage collection doubles the transfer time.
 *
 * node:http still parses the response head. The body then goes into two buffers that take turns: the caller
 * borrows one while the socket fills the other.
 */
import type { IncomingMessage } from 'node:http';
import { type NetConnectOpts, type Socket, connect } from 'node:net';
import { Broadcast } from '../../base/async/broadcast.ts';
import { assert } from '../../base/errors.ts';

const READ_BYTES = 64 * 1024;
const CHUNK_BYTES = 256 * 1024;

export class LentBody implements AsyncIterator<Uint8Array> {
  readonly #read = Buffer.allocUnsafeSlow(READ_BYTES);
  #socket: Socket | undefined;
  #filling: Buffer = Buffer.allocUnsafeSlow(CHUNK_BYTES);
  #lent: Buffer = Buffer.allocUnsafeSlow(CHUNK_BYTES);
  #filledBytes = 0;
  /**
   * The number of body bytes that have not arrived yet. It is undefined until this class takes over the
   * socket's input from node:http.
   */
  #missingBytes: number | undefined;
  #isPaused = false;
  #lost: Error | undefined;
  readonly #progress = new Broadcast();

  /**
   * Opens the socket for a request. Incoming bytes go to node:http at first, so that it parses the response
   * head. Once `take` is called, this class collects them itself.
   */
  connect(options: NetConnectOpts): Socket {
    const socket: Socket = connect({
      ...options,
      onread: {
        buffer: this.#read,
        callback: (count): boolean => {
          const bytes = this.#read.subarray(0, count);
          // The response head is still arriving, so pass the bytes to node:http. Pass a copy, because
          // node:http holds on to it, and the next read overwrites our buffer.
          if (this.#missingBytes === undefined) return socket.push(Buffer.from(bytes));
          return this.#take(bytes);
        },
      },
    });
    this.#socket = socket;
    return socket;
  }

  /**
   * Takes over reading the body from node:http. Call it when the head has arrived, before the body is read.
   * @returns false if the response has no Content-Length. The caller must then read the body through
   * node:http.
   */
  take(message: IncomingMessage): boolean {
    const length = message.headers['content-length'];
    if (length === undefined) return false;
    this.#missingBytes = Number(length);
    // The first body bytes may have arrived together with the head, and so have gone to node:http. Collect
    // them from there. They stay in order, because node:http emits them before the next socket read.
    message.on('data', (bytes: Buffer) => void this.#take(bytes));
    message.once('error', (error) => this.#end(error));
    message.once('close', () =>
      this.#end(new Error('the connection was closed in the middle of the answer')),
    );
    return true;
  }

  async next(): Promise<IteratorResult<Uint8Array>> {
    while (this.#filledBytes === 0) {
      if (this.#missingBytes === 0) {
        // The body is complete, so close the socket. The body bypassed node:http, which therefore considers
        // the response unfinished and can't reuse the socket.
        this.#socket?.destroy();
        return { done: true, value: undefined };
      }
      if (this.#lost !== undefined) throw this.#lost;
      await this.#progress.next();
    }
    const chunk = this.#filling.subarray(0, this.#filledBytes);
    [this.#filling, this.#lent] = [this.#lent, this.#filling];
    this.#filledBytes = 0;
    if (this.#isPaused) {
      this.#isPaused = false;
      this.#socket?.resume();
    }
    return { done: false, value: chunk };
  }

  /**
   * Appends received bytes to the next chunk of the body. Returns false if another socket read might not fit
   * into that chunk. The socket then pauses.
   */
  #take(bytes: Buffer): boolean {
    assert(this.#filledBytes + bytes.length <= CHUNK_BYTES, 'a paused connection was read');
    const count = Math.min(bytes.length, this.#missingBytes!);
    bytes.copy(this.#filling, this.#filledBytes, 0, count);
    this.#filledBytes += count;
    this.#missingBytes! -= count;
    this.#progress.fire();
    this.#isPaused = this.#filledBytes + READ_BYTES > CHUNK_BYTES;
    return !this.#isPaused;
  }

  #end(error: Error): void {
    this.#lost ??= error;
    this.#progress.fire();
  }
}
