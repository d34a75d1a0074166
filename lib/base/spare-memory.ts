/**
 * A pool of reusable buffers for large values. Allocating a new buffer for each value would be slow: V8 runs
 * a full garbage collection whenever a few dozen megabytes of buffers have been allocated.
 */
export class SpareMemory {
  readonly #bytesMax: number;
  readonly #spare: Buffer[] = [];
  #spareBytes = 0;

  /** @param bytesMax the most memory that the pool keeps. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Returns an uninitialised buffer of at least `bytes`, and at most twice that size. */
  take(bytes: number): Buffer {
    const index = this.#spare.findLastIndex(({ length }) => length >= bytes && length <= 2 * bytes);
    if (index === -1) return Buffer.allocUnsafeSlow(bytes);
    const memory = this.#spare.splice(index, 1)[0]!;
    this.#spareBytes -= memory.length;
    return memory;
  }

  /** Returns a buffer to the pool; the caller must not use it again. A full pool drops its oldest buffers. */
  give(memory: Buffer): void {
    if (memory.length > this.#bytesMax) return;
    this.#spare.push(memory);
    this.#spareBytes += memory.length;
    while (this.#spareBytes > this.#bytesMax || this.#spare.length > COUNT_MAX) {
      this.#spareBytes -= this.#spare.shift()!.length;
    }
  }
}

/** The most buffers that the pool keeps. The number is small because `take` searches the pool linearly. */
const COUNT_MAX = 128;
