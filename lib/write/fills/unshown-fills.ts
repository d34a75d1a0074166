/** Tracks the keys of fills (see README.md) that are acknowledged, but not yet visible to reads. */

/** Where a read may have missed a fill: the `keys` that it did not find, or the `prefix` that it listed. */
export type ReadKeys = { readonly keys: readonly string[] } | { readonly prefix: string };

export class UnshownFills<Entry> {
  /** The write queue's entry for each key. A key has at most one fill in flight. */
  readonly #entries = new Map<string, Entry>();

  add(keys: readonly string[], entry: Entry): void {
    for (const key of keys) this.#entries.set(key, entry);
  }

  /** Returns true if the read could miss a fill. The default is a read of all keys. */
  has(read?: ReadKeys): boolean {
    if (read === undefined || this.#entries.size === 0) return this.#entries.size > 0;
    return 'keys' in read
      ? read.keys.some((key) => this.#entries.has(key))
      : this.#entries.keys().some((key) => key.startsWith(read.prefix));
  }

  /**
   * Forgets the fills that have left the write queue. Don't call this during a sync, whose writes have left
   * the queue but are not visible yet.
   */
  keepOnly(queue: readonly Entry[]): void {
    if (this.#entries.size === 0) return;
    const queued = new Set(queue);
    for (const [key, entry] of this.#entries) if (!queued.has(entry)) this.#entries.delete(key);
  }
}
