/** Tracks the keys of asynchronous cache writes that are acknowledged, but not yet visible to reads. */

/**
 * A read must not overlook a key whose write is acknowledged but not yet visible. This type says which keys a
 * read may have overlooked: the `keys` that a lookup did not find, or any key under the `prefix` of a
 * listing.
 */
export type ReadKeys = { readonly keys: readonly string[] } | { readonly prefix: string };

export class UnshownFills<Entry> {
  /** The write queue's entry for each key. A key has at most one asynchronous write in flight. */
  readonly #entries = new Map<string, Entry>();

  add(keys: readonly string[], entry: Entry): void {
    for (const key of keys) this.#entries.set(key, entry);
  }

  /**
   * Returns true if a read could miss a write that the primary has acknowledged but not yet applied.
   * @param read the keys or the key prefix to be read. The default is all keys.
   */
  has(read?: ReadKeys): boolean {
    if (read === undefined || this.#entries.size === 0) return this.#entries.size > 0;
    return 'keys' in read
      ? read.keys.some((key) => this.#entries.has(key))
      : this.#entries.keys().some((key) => key.startsWith(read.prefix));
  }

  /**
   * Forgets the writes that are no longer in `queue`, on the assumption that reads can see them by now. Don't
   * call this during a disk sync: the writes being synced have left the queue, but reads can't see them yet.
   */
  keepOnly(queue: readonly Entry[]): void {
    if (this.#entries.size === 0) return;
    const queued = new Set(queue);
    for (const [key, entry] of this.#entries) if (!queued.has(entry)) this.#entries.delete(key);
  }
}
