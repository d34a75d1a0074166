/**
 * The body of a long answer, read past node:http. That makes two buffers for each 64 KiB, and with a heap
 * like a node's, collecting them took as much time as all the rest of a transfer.
 *
 *   socket ─▶ one buffer for all reads ─┬─▶ node:http, up to the head of the answer and what came with it
 *                                       └─▶ two buffers by turns: one is lent to the reader, the other one fills
 */
import type { IncomingMessage } from 'node:http';
import { type NetConnectOpts, type Socket, connect } from 'node:net';
import { assert } from '../../base/errors.ts';

const READ_BYTES = 64 * 1024;
const CHUNK_BYTES = 256 * 1024;

export class LentBody implements AsyncIterator<Uint8Array> {
  readonly #read = Buffer.allocUnsafeSlow(READ_BYTES);
  #socket: Socket | undefined;
  #filling: Buffer = Buffer.allocUnsafeSlow(CHUNK_BYTES);
  #lent: Buffer = Buffer.allocUnsafeSlow(CHUNK_BYTES);
  #filledBytes = 0;
  /** What is still to come. Undefined while node:http has the connection. */
  #missingBytes: number | undefined;
  #isPaused = false;
  #lost: Error | undefined;
  #wake: () => void = () => {};

  /** Makes the connection for a request whose answer may be taken. */
  connect(options: NetConnectOpts): Socket {
    const socket: Socket = connect({
      ...options,
      onread: {
        buffer: this.#read,
        callback: (count): boolean => {
          const bytes = this.#read.subarray(0, count);
          // node:http keeps what it is given.
          if (this.#missingBytes === undefined) return socket.push(Buffer.from(bytes));
          return this.#take(bytes);
        },
      },
    });
    this.#socket = socket;
    return socket;
  }

  /**
   * Takes the body from node:http. Called when the head is there, before anybody reads.
   * @returns false where nobody knows its length: then it stays where it is.
   */
  take(message: IncomingMessage): boolean {
    const length = message.headers['content-length'];
    if (length === undefined) return false;
    this.#missingBytes = Number(length);
    // What came together with the head, before anything is read from the socket again.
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
        // node:http, which has not seen all of it, could not use the connection again.
        this.#socket?.destroy();
        return { done: true, value: undefined };
      }
      if (this.#lost !== undefined) throw this.#lost;
      await new Promise<void>((resolve) => (this.#wake = resolve));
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

  /** @returns whether there is room for as much again. */
  #take(bytes: Buffer): boolean {
    assert(this.#filledBytes + bytes.length <= CHUNK_BYTES, 'a paused connection was read');
    const count = Math.min(bytes.length, this.#missingBytes!);
    bytes.copy(this.#filling, this.#filledBytes, 0, count);
    this.#filledBytes += count;
    this.#missingBytes! -= count;
    this.#wake();
    this.#isPaused = this.#filledBytes + READ_BYTES > CHUNK_BYTES;
    return !this.#isPaused;
  }

  #end(error: Error): void {
    this.#lost ??= error;
    this.#wake();
  }
}
