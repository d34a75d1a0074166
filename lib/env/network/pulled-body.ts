import { type Readable, finished } from 'node:stream';

/**
 * Iterates over an incoming HTTP body. The body flows while the reader keeps up, and is paused when data
 * arrives that the reader has not asked for. The iterator of Node.js stops and starts the stream for each
 * chunk, which costs more than handling a small one.
 */
export class PulledBody implements AsyncIterableIterator<Buffer> {
  readonly #stream: Readable;
  #hasBegun = false;
  #chunks: Buffer[] = [];
  #end: { readonly error: Error | null | undefined } | undefined;
  /** Wakes the reader. It is undefined while the reader is busy with earlier data. */
  #wake: (() => void) | undefined;

  constructor(stream: Readable) {
    this.#stream = stream;
    finished(stream, (error) => {
      this.#end = { error };
      this.#wake?.();
    });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** Returns all bytes that have arrived. @throws if the body broke off. */
  async next(): Promise<IteratorResult<Buffer>> {
    if (!this.#hasBegun) this.#stream.on('data', this.#onData);
    this.#hasBegun = true;
    if (this.#chunks.length === 0 && this.#end === undefined) {
      if (this.#stream.isPaused()) this.#stream.resume();
      await new Promise<void>((resolve) => (this.#wake = resolve));
      this.#wake = undefined;
    }
    if (this.#end?.error) throw this.#end.error;
    const chunks = this.#chunks;
    if (chunks.length === 0) return { done: true, value: undefined };
    this.#chunks = [];
    return { done: false, value: chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks) };
  }

  /** Leaves the rest of the body unread, and the connection open. */
  async return(): Promise<IteratorResult<Buffer>> {
    this.#stream.pause().off('data', this.#onData);
    return { done: true, value: undefined };
  }

  readonly #onData = (chunk: Buffer): void => {
    this.#chunks.push(chunk);
    if (this.#wake === undefined) this.#stream.pause();
    else this.#wake();
  };
}
