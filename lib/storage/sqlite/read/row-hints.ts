/**
 * Remembers which row id each key probably has. Such a hint lets a read skip SQLite's key index, which saves
 * about half of the read's time. A wrong hint is harmless: the reader notices, and uses the index.
 *
 * The low bits of a key's hash select a bucket of eight slots, which is one cache line. A slot has two words:
 *
 *     18 high bits of the hash │ 14 high bits of the row id        32 low bits of the row id
 *
 * A bucket and a tag together give the whole hash, so the table can double without its keys.
 *
 * The writer thread adds hints while it scans the table, and for each new row. The main thread adds one after looking
 * a key up in the index. The threads need no lock, because a race can only lose a hint or make a wrong one.
 *
 * The hints don't depend on the index, so they also serve as a witness for its entries (see key-index.ts).
 */
import { mixText, scatter } from '../../../base/text-hash.ts';
import { memoryScale } from '../../../env/memory-limit.ts';

const SLOTS_PER_BUCKET = 8;
const WORDS_PER_SLOT = 2;
const WORDS_PER_BUCKET = SLOTS_PER_BUCKET * WORDS_PER_SLOT;
/** These take 1 MiB. */
const BUCKETS_MIN = 2 ** 14;
/** These take 128 MiB. A small memory allows fewer, and more of a large table's keys then go without a hint. */
const BUCKETS_MAX = 2 ** 21;
/** The bits of the hash that even the smallest table uses for the bucket. A slot has those of the row id there. */
const LOW_BITS = BUCKETS_MIN - 1;
const WORD_RANGE = 2 ** 32;
const ROW_ID_MAX = BUCKETS_MIN * WORD_RANGE - 1;
/** At this load, under one hint in a hundred finds its bucket full. */
const HINTS_PER_BUCKET_MAX = SLOTS_PER_BUCKET / 2;

/** The words behind the slots. */
const STATE = { bucketCount: 0, isComplete: 1, hintCount: 2, words: 3 } as const;
const SLOT_BYTES = BUCKETS_MAX * WORDS_PER_BUCKET * Int32Array.BYTES_PER_ELEMENT;
const STATE_BYTES = STATE.words * Int32Array.BYTES_PER_ELEMENT;

export class RowHints {
  /**
   * Pass this to `new RowHints` in another thread. It reserves 130 MiB, but only the part in use takes up RAM.
   */
  readonly shared: SharedArrayBuffer;
  readonly #words: Uint32Array;
  readonly #state: Int32Array;
  /** 1 for each bucket that has had no room for a key's hint. */
  readonly #hasDropped: Uint8Array;
  readonly #bucketsMax = BUCKETS_MAX * memoryScale();

  constructor(shared = new SharedArrayBuffer(SLOT_BYTES + STATE_BYTES + BUCKETS_MAX)) {
    this.shared = shared;
    this.#words = new Uint32Array(shared, 0, BUCKETS_MAX * WORDS_PER_BUCKET);
    this.#state = new Int32Array(shared, SLOT_BYTES, STATE.words);
    this.#hasDropped = new Uint8Array(shared, SLOT_BYTES + STATE_BYTES);
    this.#state[STATE.bucketCount] ||= BUCKETS_MIN;
  }

  /** True if `set` has been called for each row. A full bucket has still dropped some hints. */
  get isComplete(): boolean {
    return this.#state[STATE.isComplete] === 1;
  }

  noteComplete(): void {
    this.#state[STATE.isComplete] = 1;
  }

  /** Works like `set`, and makes room for more hints as they come. Only the writer thread may call it. */
  add(key: string, rowId: number): void {
    const bucketCount = this.#state[STATE.bucketCount]!;
    const isCrowded = this.#state[STATE.hintCount]! >= HINTS_PER_BUCKET_MAX * bucketCount;
    if (isCrowded && bucketCount < this.#bucketsMax) this.#double(bucketCount);
    this.set(key, rowId);
  }

  set(key: string, rowId: number): void {
    const hash = hashOf(key);
    const bucket = this.#bucketOf(hash);
    let at = this.#slotOf(hash);
    const isNew = at < 0;
    if (isNew) at = this.#freeSlotIn(bucket);
    if (at < 0 || rowId < 1 || rowId > ROW_ID_MAX) {
      this.#hasDropped[bucket] = 1;
      return;
    }
    this.#words[at] = (hash & ~LOW_BITS) | (rowId / WORD_RANGE);
    this.#words[at + 1] = rowId;
    if (isNew) this.#state[STATE.hintCount]! += 1;
  }

  remove(key: string, rowId: number): void {
    const at = this.#slotOf(hashOf(key));
    if (at < 0 || this.#rowIdAt(at) !== rowId) return;
    this.#clear(at);
    this.#state[STATE.hintCount]! -= 1;
  }

  /** Returns 0 if there is no hint. */
  find(key: string): number {
    const at = this.#slotOf(hashOf(key));
    return at < 0 ? 0 : this.#rowIdAt(at);
  }

  /** Takes a key without a hint. Returns true if it would have one, were it in the table. */
  rulesOut(key: string): boolean {
    return this.isComplete && this.#hasDropped[this.#bucketOf(hashOf(key))] === 0;
  }

  /** Splits each bucket in two. A hint is copied before the others look for it there, and cleared afterwards. */
  #double(bucketCount: number): void {
    const wordCount = bucketCount * WORDS_PER_BUCKET;
    this.#words.copyWithin(wordCount, 0, wordCount);
    this.#hasDropped.copyWithin(bucketCount, 0, bucketCount);
    this.#state[STATE.bucketCount] = 2 * bucketCount;
    for (let at = 0; at < wordCount; at += WORDS_PER_SLOT) {
      this.#clear((this.#words[at]! & bucketCount) === 0 ? at + wordCount : at);
    }
  }

  #bucketOf(hash: number): number {
    return hash & (this.#state[STATE.bucketCount]! - 1);
  }

  /** Returns the index of the slot's first word, or -1. */
  #slotOf(hash: number): number {
    const first = this.#bucketOf(hash) * WORDS_PER_BUCKET;
    for (let at = first; at < first + WORDS_PER_BUCKET; at += WORDS_PER_SLOT) {
      if (((this.#words[at]! ^ hash) & ~LOW_BITS) === 0 && !this.#isFree(at)) return at;
    }
    return -1;
  }

  #freeSlotIn(bucket: number): number {
    const first = bucket * WORDS_PER_BUCKET;
    for (let at = first; at < first + WORDS_PER_BUCKET; at += WORDS_PER_SLOT) if (this.#isFree(at)) return at;
    return -1;
  }

  #isFree(at: number): boolean {
    return (this.#words[at]! | this.#words[at + 1]!) === 0;
  }

  #rowIdAt(at: number): number {
    return (this.#words[at]! & LOW_BITS) * WORD_RANGE + this.#words[at + 1]!;
  }

  #clear(at: number): void {
    this.#words[at] = 0;
    this.#words[at + 1] = 0;
  }
}

function hashOf(key: string): number {
  return scatter(mixText(0, key));
}
