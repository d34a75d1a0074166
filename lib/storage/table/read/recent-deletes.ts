/**
 * Remembers when keys were last deleted. A missing key has no row, and so no version. This table stands in for
 * that version, so that Redis' WATCH can notice a key that was created and deleted again.
 *
 * It is a set-associative cache of key hashes, of a fixed size. What it has forgotten counts as deleted, so an
 * answer may be too late, but never too early.
 */

const SET_COUNT = 16_384;
const WAYS = 8;

export class RecentDeletes {
  /** Each set has its newest delete first. A free entry has LSN 0. */
  readonly #hashes = new Int32Array(SET_COUNT * WAYS);
  readonly #lsns = new Float64Array(SET_COUNT * WAYS);
  #unknownThroughLsn: number;

  /** @param afterLsn every delete after this LSN will be passed to `add`. */
  constructor(afterLsn: number) {
    this.#unknownThroughLsn = afterLsn;
  }

  /** LSNs must rise from call to call. */
  add(keyHash: number, lsn: number): void {
    const first = firstEntryOf(keyHash);
    for (let entry = this.#entryOf(keyHash); entry > first; entry -= 1) {
      this.#hashes[entry] = this.#hashes[entry - 1]!;
      this.#lsns[entry] = this.#lsns[entry - 1]!;
    }
    this.#hashes[first] = keyHash;
    this.#lsns[first] = lsn;
  }

  /** Call this instead of `add` for a stretch of the log in which any key may have been deleted. */
  skipThrough(lsn: number): void {
    this.#unknownThroughLsn = lsn;
  }

  /** Returns an LSN after which the key has not been deleted. */
  lastLsnOf(keyHash: number): number {
    return Math.max(this.#unknownThroughLsn, this.#lsns[this.#entryOf(keyHash)]!);
  }

  /** Returns the entry with this hash, or else the oldest of its set, which is newer than all that it evicted. */
  #entryOf(keyHash: number): number {
    let entry = firstEntryOf(keyHash);
    const oldest = entry + WAYS - 1;
    while (entry < oldest && this.#hashes[entry] !== keyHash) entry += 1;
    return entry;
  }
}

function firstEntryOf(keyHash: number): number {
  return (keyHash % SET_COUNT) * WAYS;
}
