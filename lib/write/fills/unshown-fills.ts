/** Remembers the keys of the fills that have been answered, and that reads don't show yet. */

/** The keys that a read has missed, or the prefix of all keys that it may show. */
export type ReadKeys = { readonly keys: readonly string[] } | { readonly prefix: string };

export class UnshownFills<Entry> {
  /** A key has at most one fill under way. */
  readonly #entries = new Map<string, Entry>();

  add(keys: readonly string[], entry: Entry): void {
    for (const key of keys) this.#entries.set(key, entry);
  }

  /** Without a read, it returns whether there is any such fill. */
  has(read?: ReadKeys): boolean {
    if (read === undefined || this.#entries.size === 0) return this.#entries.size > 0;
    return 'keys' in read
      ? read.keys.some((key) => this.#entries.has(key))
      : this.#entries.keys().some((key) => key.startsWith(read.prefix));
  }

  /** Forgets the fills that have left the queue. Call this while no group is being synced. */
  keepOnly(queue: readonly Entry[]): void {
    if (this.#entries.size === 0) return;
    const queued = new Set(queue);
    for (const [key, entry] of this.#entries) if (!queued.has(entry)) this.#entries.delete(key);
  }
}
