/**
 * Remembers which row id each key probably has. Such a hint lets a read skip SQLite's key index, which saves
 * about half of the read's time. A wrong hint is harmless: the reader notices, and uses the index.
 *
 * A key's hash selects a bucket of four slots. Each slot holds one hint, which consists of:
 * - an 8-bit tag, which tells the keys in the bucket apart
 * - the 24-bit row id
 *
 * The writer thread adds hints while it scans the table. The main thread adds one after looking a key up in
 * the index. The threads need no lock, because a hint is a single 32-bit number.
 */
import { mixText, scatter } from '../../base/text-hash.ts';

const SLOTS_PER_BUCKET = 4;
const ROW_ID_BITS = 24;
const ROW_ID_MAX = 2 ** ROW_ID_BITS - 1;
const BUCKETS_MIN = 1024;
const BUCKETS_MAX = 2 ** ROW_ID_BITS / SLOTS_PER_BUCKET;
/** With fewer slots, buckets would often overflow and lose hints. */
const SLOTS_PER_ROW = 1.5;

export class RowHints {
  /**
   * Pass this to `new RowHints` in another thread. It reserves 64 MiB, but only the part in use takes up RAM.
   */
  readonly shared: SharedArrayBuffer;
  readonly #slots: Int32Array;
  readonly #bucketCount: Int32Array;

  constructor(
    shared = new SharedArrayBuffer((BUCKETS_MAX * SLOTS_PER_BUCKET + 1) * Int32Array.BYTES_PER_ELEMENT),
  ) {
    this.shared = shared;
    this.#slots = new Int32Array(shared, 0, BUCKETS_MAX * SLOTS_PER_BUCKET);
    this.#bucketCount = new Int32Array(shared, this.#slots.byteLength);
    this.#bucketCount[0] ||= BUCKETS_MIN;
  }

  /** Growing discards all hints. */
  growTo(rowCount: number): void {
    const before = this.#bucketCount[0]!;
    let buckets = BUCKETS_MIN;
    while (buckets < BUCKETS_MAX && buckets * SLOTS_PER_BUCKET < rowCount * SLOTS_PER_ROW) buckets *= 2;
    if (buckets <= before) return;
    this.#slots.fill(0, 0, before * SLOTS_PER_BUCKET);
    this.#bucketCount[0] = buckets;
  }

  set(key: string, rowId: number): void {
    if (rowId > ROW_ID_MAX || rowId < 1) return;
    const hash = scatter(mixText(0, key));
    const first = this.#firstSlot(hash);
    const tag = hash >>> ROW_ID_BITS;
    let at = first + (rowId % SLOTS_PER_BUCKET);
    for (let slot = first; slot < first + SLOTS_PER_BUCKET; slot += 1) {
      const hint = this.#slots[slot]!;
      if (hint >>> ROW_ID_BITS === tag && hint !== 0) {
        at = slot;
        break;
      }
      if (hint === 0) at = slot;
    }
    this.#slots[at] = (tag << ROW_ID_BITS) | rowId;
  }

  /** Returns 0 if there is no hint. */
  find(key: string): number {
    const hash = scatter(mixText(0, key));
    const first = this.#firstSlot(hash);
    for (let slot = first; slot < first + SLOTS_PER_BUCKET; slot += 1) {
      const hint = this.#slots[slot]!;
      if (hint >>> ROW_ID_BITS === hash >>> ROW_ID_BITS && hint !== 0) return hint & ROW_ID_MAX;
    }
    return 0;
  }

  #firstSlot(hash: number): number {
    return (hash & (this.#bucketCount[0]! - 1)) * SLOTS_PER_BUCKET;
  }
}
