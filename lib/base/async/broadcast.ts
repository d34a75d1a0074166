/**
 * An event that can fire many times. Each call of `fire` wakes all callers that are waiting in `next`.
 * README.md compares this class with the other ways to wait.
 */
export class Broadcast {
  #waiters = new Set<() => void>();
  #listeners: readonly (() => void)[] = [];

  get waiterCount(): number {
    return this.#waiters.size;
  }

  /** Registers a listener that runs on every `fire`. Returns a function that removes it. */
  listen(listener: () => void): () => void {
    this.#listeners = [...this.#listeners, listener];
    return () => {
      this.#listeners = this.#listeners.filter((each) => each !== listener);
    };
  }

  fire(): void {
    for (const listener of this.#listeners) listener();
    if (this.#waiters.size === 0) return;
    const waiters = this.#waiters;
    this.#waiters = new Set();
    for (const wake of waiters) wake();
  }

  /** Resolves at the next `fire`. Rejects with the signal's reason if the signal aborts first. */
  next(signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) {
        reject(signal.reason as Error);
        return;
      }
      const onAbort = (): void => {
        this.#waiters.delete(wake);
        reject(signal!.reason as Error);
      };
      const wake = (): void => {
        signal?.removeEventListener('abort', onAbort);
        resolve();
      };
      signal?.addEventListener('abort', onAbort, { once: true });
      this.#waiters.add(wake);
    });
  }
}
