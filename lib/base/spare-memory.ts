/**
 * Buffers for large values that are used again. V8 collects its whole heap whenever some dozen megabytes of
 * new ones have been made.
 */
export class SpareMemory {
  readonly #bytesMax: number;
  readonly #spare: Buffer[] = [];
  #spareBytes = 0;

  /** @param bytesMax what it keeps at most. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** From `bytes` up to twice as many, with anything in them. */
  take(bytes: number): Buffer {
    const index = this.#spare.findLastIndex(({ length }) => length >= bytes && length <= 2 * bytes);
    if (index === -1) return Buffer.allocUnsafeSlow(bytes);
    const memory = this.#spare.splice(index, 1)[0]!;
    this.#spareBytes -= memory.length;
    return memory;
  }

  /** Nobody may read or write there any more. The oldest ones make room. */
  give(memory: Buffer): void {
    if (memory.length > this.#bytesMax) return;
    this.#spare.push(memory);
    this.#spareBytes += memory.length;
    while (this.#spareBytes > this.#bytesMax || this.#spare.length > COUNT_MAX) {
      this.#spareBytes -= this.#spare.shift()!.length;
    }
  }
}

/** They are looked through one by one. */
const COUNT_MAX = 128;
