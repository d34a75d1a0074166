/**
 * A map with a bound on the total size of its entries. Beyond that bound, it drops the least recently used ones.
 *
 * The order of use is a linked list. Reinserting the key into a `Map` would be shorter, but costs several times as much
 * for each hit, and one query of a large sorted set has a thousand hits.
 */

interface Entry<Key, Value> {
  readonly key: Key;
  readonly value: Value;
  readonly bytes: number;
  older: Entry<Key, Value> | undefined;
  newer: Entry<Key, Value> | undefined;
}

export class LruCache<Key, Value> {
  readonly #entries = new Map<Key, Entry<Key, Value>>();
  readonly #bytesMax: () => number;
  readonly #onRemoved: ((value: Value, key: Key) => void) | undefined;
  #oldest: Entry<Key, Value> | undefined;
  #newest: Entry<Key, Value> | undefined;
  #bytes = 0;

  /**
   * @param bytesMax is called for each new entry, so the bound may change.
   * @param onRemoved is called for each entry that is dropped, replaced or deleted.
   */
  constructor(bytesMax: () => number, onRemoved?: (value: Value, key: Key) => void) {
    this.#bytesMax = bytesMax;
    this.#onRemoved = onRemoved;
  }

  get(key: Key): Value | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined) return undefined;
    this.#unlink(entry);
    this.#append(entry);
    return entry.value;
  }

  /** Like `get`, but does not mark the entry as recently used. */
  peek(key: Key): Value | undefined {
    return this.#entries.get(key)?.value;
  }

  /** A value that is larger than the whole cache is not kept. */
  set(key: Key, value: Value, bytes: number): void {
    const bytesMax = this.#bytesMax();
    this.delete(key);
    if (bytes <= bytesMax) {
      const entry = { key, value, bytes, older: undefined, newer: undefined };
      this.#entries.set(key, entry);
      this.#append(entry);
      this.#bytes += bytes;
    }
    while (this.#oldest !== undefined && this.#bytes > bytesMax) this.delete(this.#oldest.key);
  }

  delete(key: Key): void {
    const entry = this.#entries.get(key);
    if (entry === undefined) return;
    this.#entries.delete(key);
    this.#unlink(entry);
    this.#bytes -= entry.bytes;
    this.#onRemoved?.(entry.value, key);
  }

  clear(): void {
    for (const key of this.#entries.keys()) this.delete(key);
  }

  #append(entry: Entry<Key, Value>): void {
    entry.older = this.#newest;
    entry.newer = undefined;
    if (this.#newest === undefined) this.#oldest = entry;
    else this.#newest.newer = entry;
    this.#newest = entry;
  }

  #unlink({ older, newer }: Entry<Key, Value>): void {
    if (older === undefined) this.#oldest = newer;
    else older.newer = newer;
    if (newer === undefined) this.#newest = older;
    else newer.older = older;
  }
}
