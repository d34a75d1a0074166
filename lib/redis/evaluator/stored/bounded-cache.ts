import { LRUCache } from 'lru-cache';

/** An LRU cache whose bound may change or be zero, which the library's `maxSize` does not allow. */
export class BoundedCache<Key extends string, Value extends {}> extends LRUCache<Key, Value> {
  readonly #bytesMax: () => number;

  constructor(bytesMax: () => number, dispose: (value: Value, key: Key) => void = () => {}) {
    super({ maxSize: Number.MAX_SAFE_INTEGER, dispose });
    this.#bytesMax = bytesMax;
  }

  /** A value that is larger than the whole cache is not kept. */
  add(key: Key, value: Value, bytes: number): void {
    const bytesMax = this.#bytesMax();
    // The library keeps the old size if a key gets the same value again.
    this.delete(key);
    if (bytes <= bytesMax) this.set(key, value, { size: Math.max(1, Math.ceil(bytes)) });
    while (this.calculatedSize > bytesMax) this.pop();
  }
}
