/** Tracks the keys of asynchronous cache writes that are acknowledged, but not yet visible to reads. */

/**
 * Describes a read whose result could change when a new key becomes visible: the keys that it did not find,
 * or the prefix whose keys it lists.
 */
export type ReadKeys = { readonly keys: readonly string[] } | { readonly prefix: string };

export class UnshownFills<Entry> {
  /** The write queue's entry for each key. A key has at most one asynchronous write in flight. */
  readonly #entries = new Map<string, Entry>();

  add(keys: readonly string[], entry: Entry): void {
    for (const key of keys) this.#entries.set(key, entry);
  }

  /**
   * Returns true if some acknowledged write is not yet visible to reads. If `read` is given, only writes of
   * the keys or the prefix in `read` count.
   */
  has(read?: ReadKeys): boolean {
    if (read === undefined || this.#entries.size === 0) return this.#entries.size > 0;
    return 'keys' in read
      ? read.keys.some((key) => this.#entries.has(key))
      : this.#entries.keys().some((key) => key.startsWith(read.prefix));
  }

  /**
   * Stops tracking the writes that have left the write queue. Don't call this during a disk sync: the writes
   * that are being synced have left the queue, but are not yet visible to reads.
   */
  keepOnly(queue: readonly Entry[]): void {
    if (this.#entries.size === 0) return;
    const queued = new Set(queue);
    for (const [key, entry] of this.#entries) if (!queued.has(entry)) this.#entries.delete(key);
  }
}
