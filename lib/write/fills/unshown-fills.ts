/** Tracks the keys of asynchronous cache writes that are acknowledged, but not yet visible to reads. */

/**
 * The primary acknowledges some writes before reads can see them, so a read may wrongly find a key missing.
 * These are the keys to check for such writes: the `keys` that a lookup did not find, or all keys under the
 * `prefix` that was listed.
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
   * Stops tracking the writes that have left the write queue, because they are now committed and visible to
   * reads. Don't call this during a disk sync: the writes being synced have already left the queue, but are
   * not visible yet.
   */
  keepOnly(queue: readonly Entry[]): void {
    if (this.#entries.size === 0) return;
    const queued = new Set(queue);
    for (const [key, entry] of this.#entries) if (!queued.has(entry)) this.#entries.delete(key);
  }
}
