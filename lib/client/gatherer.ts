/** Combines the calls that a program makes in one turn of the event loop into one request. */
import { CodedError } from '../base/coded-error.ts';

interface Waiting<Item, Result> {
  readonly item: Item;
  readonly resolve: (result: Result) => void;
  readonly reject: (error: unknown) => void;
}

/** Larger bursts are split into several requests, so that the program and the node work in parallel. */
const ITEMS_MAX = 1_000;
/** The most characters in one request. Even at three bytes each, they fit a node's limit for a batch. */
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
      // One invalid key or an oversized response must not fail the other calls, so retry each half
      // separately.
      const maySplit =
        calls.length > 1 && error instanceof CodedError && (error.status === 400 || error.status === 413);
      if (!maySplit) return calls.forEach(({ reject }) => reject(error));
      const half = calls.length >> 1;
      await Promise.all([this.#settle(calls.slice(0, half)), this.#settle(calls.slice(half))]);
    }
  }
}
