/** A binary min-heap of row ids, or other numbers, by time. It keeps its entries in one typed array, at 16 bytes each. */

const ENTRIES_AT_FIRST = 1_024;
/** `keepEarliest` estimates its cutoff from about this many entries, because sorting all would take too long. */
const SAMPLE_COUNT = 1_024;

export class DeadlineHeap {
  /** Entry `i` has its time at `2 * i`, and its row id at `2 * i + 1`. */
  #entries = new Float64Array(2 * ENTRIES_AT_FIRST);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Infinity if the heap is empty. */
  get earliestMs(): number {
    return this.#size === 0 ? Infinity : this.#entries[0]!;
  }

  push(atMs: number, rowId: number): void {
    if (2 * this.#size === this.#entries.length) this.#resize(2 * this.#size);
    const entries = this.#entries;
    let index = this.#size;
    for (let parent = (index - 1) >> 1; index > 0 && entries[2 * parent]! > atMs; parent = (index - 1) >> 1) {
      this.#set(index, entries[2 * parent]!, entries[2 * parent + 1]!);
      index = parent;
    }
    this.#set(index, atMs, rowId);
    this.#size += 1;
  }

  /** Removes the earliest entry, and returns its row id. The heap must not be empty. */
  pop(): number {
    const rowId = this.#entries[1]!;
    this.#size -= 1;
    this.#siftDown(0, this.#entries[2 * this.#size]!, this.#entries[2 * this.#size + 1]!);
    const capacity = this.#entries.length / 2;
    if (capacity > ENTRIES_AT_FIRST && 8 * this.#size < capacity) this.#resize(capacity / 4);
    return rowId;
  }

  /**
   * Drops the latest entries, so that about this share of them is left.
   * @returns a time before which no entry was dropped.
   */
  keepEarliest(share: number): number {
    const entries = this.#entries;
    const count = Math.min(SAMPLE_COUNT, this.#size);
    const timeOf = (_: unknown, index: number): number =>
      entries[2 * Math.floor((index * this.#size) / count)]!;
    const cutoffMs = Float64Array.from({ length: count }, timeOf).sort()[Math.floor(share * count)]!;
    let tiesLeft = Math.floor(share * this.#size);
    for (let index = 0; index < this.#size; index += 1) if (entries[2 * index]! < cutoffMs) tiesLeft -= 1;
    let keptCount = 0;
    for (let index = 0; index < this.#size; index += 1) {
      const atMs = entries[2 * index]!;
      if (atMs === cutoffMs) tiesLeft -= 1;
      if (atMs > cutoffMs || (atMs === cutoffMs && tiesLeft < 0)) continue;
      this.#set(keptCount, atMs, entries[2 * index + 1]!);
      keptCount += 1;
    }
    this.#size = keptCount;
    for (let index = (keptCount >> 1) - 1; index >= 0; index -= 1) {
      this.#siftDown(index, entries[2 * index]!, entries[2 * index + 1]!);
    }
    return cutoffMs;
  }

  #siftDown(start: number, atMs: number, rowId: number): void {
    const entries = this.#entries;
    let index = start;
    for (let child = 2 * index + 1; child < this.#size; child = 2 * index + 1) {
      if (child + 1 < this.#size && entries[2 * child + 2]! < entries[2 * child]!) child += 1;
      if (entries[2 * child]! >= atMs) break;
      this.#set(index, entries[2 * child]!, entries[2 * child + 1]!);
      index = child;
    }
    this.#set(index, atMs, rowId);
  }

  #set(index: number, atMs: number, rowId: number): void {
    this.#entries[2 * index] = atMs;
    this.#entries[2 * index + 1] = rowId;
  }

  #resize(capacity: number): void {
    const entries = new Float64Array(2 * capacity);
    entries.set(this.#entries.subarray(0, 2 * this.#size));
    this.#entries = entries;
  }
}
