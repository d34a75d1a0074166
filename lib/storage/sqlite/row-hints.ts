/**
 * Remembers which row id each key probably has. Such a hint lets a read skip SQLite's key index, which saves
 * about half of the read's time. A wrong hint is harmless: the reader notices, and uses the index.
 *
 * A key's hash selects a bucket of four slots. Each slot holds one hint, which consists of:
 * - an 8-bit tag, which tells the keys in the bucket apart
 * - the 24-bit row id
 *
 * The writer thread adds hints while it scans the table, and for each new row. The main thread adds one after looking
 * a key up in the index. The threads need no lock, because a hint is a single 32-bit number.
 *
 * The hints don't depend on the index, so they can also confirm that it is right to lack a key (see key-index.ts).
 */
import { mixText, scatter } from '../../base/text-hash.ts';

const SLOTS_PER_BUCKET = 4;
const ROW_ID_BITS = 24;
const ROW_ID_MAX = 2 ** ROW_ID_BITS - 1;
/** These take 1 MiB, and are enough for a table that grows to 170,000 rows before its next scan. */
const BUCKETS_MIN = 65_536;
const BUCKETS_MAX = 2 ** ROW_ID_BITS / SLOTS_PER_BUCKET;
/** With fewer slots, buckets would often overflow and lose hints. */
const SLOTS_PER_ROW = 1.5;

/** The words behind the slots. */
const STATE = { bucketCount: 0, isComplete: 1, hasHighRowIds: 2, words: 3 } as const;

export class RowHints {
  /**
   * Pass this to `new RowHints` in another thread. It reserves 64 MiB, but only the part in use takes up RAM.
   */
  readonly shared: SharedArrayBuffer;
  readonly #slots: Int32Array;
  readonly #state: Int32Array;

  constructor(
    shared = new SharedArrayBuffer(
      (BUCKETS_MAX * SLOTS_PER_BUCKET + STATE.words) * Int32Array.BYTES_PER_ELEMENT,
    ),
  ) {
    this.shared = shared;
    this.#slots = new Int32Array(shared, 0, BUCKETS_MAX * SLOTS_PER_BUCKET);
    this.#state = new Int32Array(shared, this.#slots.byteLength);
    this.#state[STATE.bucketCount] ||= BUCKETS_MIN;
  }

  /** True if `set` has been called for each row. A full bucket has still dropped some hints. */
  get isComplete(): boolean {
    return this.#state[STATE.isComplete] === 1;
  }

  noteComplete(): void {
    this.#state[STATE.isComplete] = 1;
  }

  /** Growing discards all hints. */
  growTo(rowCount: number): void {
    const before = this.#state[STATE.bucketCount]!;
    let buckets = BUCKETS_MIN;
    while (buckets < BUCKETS_MAX && buckets * SLOTS_PER_BUCKET < rowCount * SLOTS_PER_ROW) buckets *= 2;
    if (buckets <= before) return;
    this.#state[STATE.isComplete] = 0;
    this.#slots.fill(0, 0, before * SLOTS_PER_BUCKET);
    this.#state[STATE.bucketCount] = buckets;
  }

  set(key: string, rowId: number): void {
    if (rowId > ROW_ID_MAX) this.#state[STATE.hasHighRowIds] = 1;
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

  /** Takes a key without a hint. Returns true if it would have one, were it in the table. */
  rulesOut(key: string): boolean {
    if (!this.isComplete || this.#state[STATE.hasHighRowIds] === 1) return false;
    const first = this.#firstSlot(scatter(mixText(0, key)));
    for (let slot = first; slot < first + SLOTS_PER_BUCKET; slot += 1) {
      if (this.#slots[slot] === 0) return true;
    }
    return false;
  }

  #firstSlot(hash: number): number {
    return (hash & (this.#state[STATE.bucketCount]! - 1)) * SLOTS_PER_BUCKET;
  }
}
