/**
 * Where in the table the row of a key probably is. To ask SQLite's index for it takes as long as to read the
 * row, and in a large table both wait for a page. Nothing relies on a hint: whoever finds no row there, or
 * one of another key, asks the index.
 *
 *   hash of the key ──▶ a bucket of four places, each   tag of the key  8 bits │ row id  24 bits
 *
 * The writer's thread gives hints of all rows when it reads through the table, the main thread of those that
 * it had to look for. Both see the same memory, and need no lock: a hint is one number.
 */
import { mixText, scatter } from '../../base/text-hash.ts';

const PLACES = 4;
const ROW_ID_BITS = 24;
const ROW_ID_MAX = 2 ** ROW_ID_BITS - 1;
const BUCKETS_MIN = 1024;
const BUCKETS_MAX = 2 ** ROW_ID_BITS / PLACES;
/** Fuller buckets lose more hints than their memory is worth. */
const PLACES_PER_ROW = 1.5;

export class RowHints {
  /**
   * For the other thread, which makes its own RowHints of it. At most 64 MiB, of which only the buckets in
   * use take memory.
   */
  readonly shared: SharedArrayBuffer;
  readonly #places: Int32Array;
  readonly #bucketCount: Int32Array;

  constructor(shared = new SharedArrayBuffer((BUCKETS_MAX * PLACES + 1) * Int32Array.BYTES_PER_ELEMENT)) {
    this.shared = shared;
    this.#places = new Int32Array(shared, 0, BUCKETS_MAX * PLACES);
    this.#bucketCount = new Int32Array(shared, this.#places.byteLength);
    this.#bucketCount[0] ||= BUCKETS_MIN;
  }

  /** Forgets all where there was no room for so many rows. */
  makeRoomFor(rowCount: number): void {
    const before = this.#bucketCount[0]!;
    let buckets = BUCKETS_MIN;
    while (buckets < BUCKETS_MAX && buckets * PLACES < rowCount * PLACES_PER_ROW) buckets *= 2;
    if (buckets <= before) return;
    this.#places.fill(0, 0, before * PLACES);
    this.#bucketCount[0] = buckets;
  }

  set(key: string, rowId: number): void {
    if (rowId > ROW_ID_MAX || rowId < 1) return;
    const hash = scatter(mixText(0, key));
    const first = this.#firstPlace(hash);
    const tag = hash >>> ROW_ID_BITS;
    let at = first + (rowId % PLACES);
    for (let place = first; place < first + PLACES; place += 1) {
      const hint = this.#places[place]!;
      if (hint >>> ROW_ID_BITS === tag && hint !== 0) {
        at = place;
        break;
      }
      if (hint === 0) at = place;
    }
    this.#places[at] = (tag << ROW_ID_BITS) | rowId;
  }

  /** 0 where there is no hint. */
  find(key: string): number {
    const hash = scatter(mixText(0, key));
    const first = this.#firstPlace(hash);
    for (let place = first; place < first + PLACES; place += 1) {
      const hint = this.#places[place]!;
      if (hint >>> ROW_ID_BITS === hash >>> ROW_ID_BITS && hint !== 0) return hint & ROW_ID_MAX;
    }
    return 0;
  }

  /** Of the bucket. */
  #firstPlace(hash: number): number {
    return (hash & (this.#bucketCount[0]! - 1)) * PLACES;
  }
}
