/** Combines the calls that a program makes in one turn of the event loop into one request. */
import { CodedError } from '../base/coded-error.ts';

interface Waiting<Item, Result> {
  readonly item: Item;
  readonly resolve: (result: Result) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * One request carries at most this many calls. A larger burst is split into several requests, so that the
 * node can work on the first while the program prepares the next.
 */
const ITEMS_MAX = 1_000;
/**
 * One request carries at most this many characters of keys and values. A character takes up to three bytes in
 * UTF-8, and even then the request stays within a node's size limit for a batch.
 */
const LENGTH_MAX = 1 << 20;

export class Gatherer<Item, Result> {
  readonly #send: (items: readonly Item[]) => Promise<readonly Result[]>;
  #waiting: Waiting<Item, Result>[] = [];
  #length = 0;

  constructor(send: (items: readonly Item[]) => Promise<readonly Result[]>) {
    this.#send = send;
  }

  add(item: Item, length: number): Promise<Result> {
    if (this.#waiting.length >= ITEMS_MAX || this.#length + length > LENGTH_MAX) this.#flush();
    if (this.#waiting.length === 0) void Promise.resolve().then(() => this.#flush());
    this.#length += length;
    return new Promise((resolve, reject) => void this.#waiting.push({ item, resolve, reject }));
  }

  #flush(): void {
    if (this.#waiting.length > 0) void this.#settle(this.#waiting);
    this.#waiting = [];
    this.#length = 0;
  }

  async #settle(calls: readonly Waiting<Item, Result>[]): Promise<void> {
    try {
      const results = await this.#send(calls.map(({ item }) => item));
      calls.forEach(({ resolve }, index) => resolve(results[index]!));
    } catch (error) {
      // After a 400 or 413, split the calls in half and retry each half. Otherwise one invalid key, or a
      // combined response that is too large, would fail all the calls in the request.
      const maySplit =
        calls.length > 1 && error instanceof CodedError && (error.status === 400 || error.status === 413);
      if (!maySplit) return calls.forEach(({ reject }) => reject(error));
      const half = calls.length >> 1;
      await Promise.all([this.#settle(calls.slice(0, half)), this.#settle(calls.slice(half))]);
    }
  }
}
