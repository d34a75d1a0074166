/** An LSN that only rises. Callers can wait until it reaches a value, without polling. */
import { assert } from '../errors.ts';

interface Waiter {
  readonly lsn: number;
  readonly resolve: () => void;
}

export class Watermark {
  readonly name: string;
  #lsn: number;
  #waiters: Waiter[] = [];
  readonly #listeners = new Set<() => void>();

  constructor(name: string, lsn: number) {
    this.name = name;
    this.#lsn = lsn;
  }

  get lsn(): number {
    return this.#lsn;
  }

  get waiterCount(): number {
    return this.#waiters.length;
  }

  /** Raises the watermark to `lsn`, and wakes the callers that wait for this LSN or a lower one. */
  advance(lsn: number): void {
    assert(lsn >= this.#lsn, `${this.name} would fall from ${this.#lsn} to ${lsn}`);
    if (lsn === this.#lsn) return;
    this.#lsn = lsn;
    for (const listener of this.#listeners) listener();
    if (this.#waiters.length === 0) return;
    const reached = this.#waiters.filter((waiter) => waiter.lsn <= lsn);
    if (reached.length === 0) return;
    this.#waiters = this.#waiters.filter((waiter) => waiter.lsn > lsn);
    for (const waiter of reached) waiter.resolve();
  }

  /**
   * Registers a listener that runs each time the watermark's LSN rises.
   * @returns a function that removes the listener.
   */
  onAdvance(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Resolves once the watermark has risen to `lsn` or above. If the signal aborts first, rejects with the
   * signal's reason.
   */
  reached(lsn: number, signal?: AbortSignal): Promise<void> {
    if (lsn <= this.#lsn) return Promise.resolve();
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) {
        reject(signal.reason as Error);
        return;
      }
      const onAbort = (): void => {
        this.#waiters = this.#waiters.filter((each) => each !== waiter);
        reject(signal!.reason as Error);
      };
      const waiter: Waiter = {
        lsn,
        resolve: () => {
          signal?.removeEventListener('abort', onAbort);
          resolve();
        },
      };
      signal?.addEventListener('abort', onAbort, { once: true });
      this.#waiters.push(waiter);
    });
  }
}
