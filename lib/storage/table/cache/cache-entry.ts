/**
 * A cursor over the entries of the row cache. Offsets and sizes are counted in 4-byte words.
 *
 *     hash u32 │ key length 11 bits, value length 20 bits, is binary 1 bit │ LSN 56 bits, flags 8 bits │
 *     1 + deadline u64, 0 = never │ key │ value │ padding
 *
 * A key that does not exist is cached as an entry with LSN 0 and no value.
 */
import { MIB } from '../../../base/limits.ts';
import type { CachedRow } from '../../hot-reads.ts';
import { isSameKey } from '../key-hash.ts';

const HEADER_BYTES = 24;
const HASH = 0;
const SIZES = 1;
const LSN = 2;
const FLAGS = 3;
const DEADLINE = 4;

const KEY_SIZE_BITS = 11;
const KEY_SIZE_MASK = 2 ** KEY_SIZE_BITS - 1;
const VALUE_SIZE_MASK = 2 ** 20 - 1;
const BINARY_BIT = 1 << 31;
const LSN_HIGH_MASK = 2 ** 24 - 1;
const READ_BIT = 1 << 24;
const REMOVED_BIT = 1 << 25;

/**
 * A larger row would evict too many others. The limit is high because large rows gain from the cache too: at
 * 100 KB, it saves about half of the work of a read.
 */
export const ENTRY_WORDS_MAX = MIB / 4;

/** Two views of the same memory. */
export interface EntryMemory {
  readonly bytes: Buffer;
  readonly words: Uint32Array;
}

export function entrySize(keyBytes: number, valueBytes: number): number {
  return (HEADER_BYTES + keyBytes + valueBytes + 3) >> 2;
}

export class CacheEntry implements CachedRow {
  bytes!: Buffer;
  /** What the index knows the entry by. */
  reference = 0;
  #words!: Uint32Array;
  #offset = 0;

  goTo({ bytes, words }: EntryMemory, offset: number, reference: number): void {
    this.bytes = bytes;
    this.reference = reference;
    this.#words = words;
    this.#offset = offset;
  }

  get hash(): number {
    return this.#word(HASH);
  }

  get size(): number {
    return entrySize(this.#keyBytes, this.#valueBytes);
  }

  get keyStart(): number {
    return 4 * this.#offset + HEADER_BYTES;
  }

  get valueStart(): number {
    return this.keyStart + this.#keyBytes;
  }

  get valueEnd(): number {
    return this.valueStart + this.#valueBytes;
  }

  get isBinary(): boolean {
    return (this.#word(SIZES) & BINARY_BIT) !== 0;
  }

  get isAbsent(): boolean {
    return this.lsn === 0;
  }

  get lsn(): number {
    return (this.#word(FLAGS) & LSN_HIGH_MASK) * 2 ** 32 + this.#word(LSN);
  }

  get expiresAtMs(): number | null {
    const deadline = this.#word(DEADLINE + 1) * 2 ** 32 + this.#word(DEADLINE);
    return deadline === 0 ? null : deadline - 1;
  }

  /** True if a read has found the entry since eviction last passed it. */
  get isRead(): boolean {
    return (this.#word(FLAGS) & READ_BIT) !== 0;
  }

  set isRead(isRead: boolean) {
    // A needless store would make the processor write the entry back to memory.
    if (isRead !== this.isRead) this.#words[this.#offset + FLAGS]! ^= READ_BIT;
  }

  get isRemoved(): boolean {
    return (this.#word(FLAGS) & REMOVED_BIT) !== 0;
  }

  markRemoved(): void {
    this.#words[this.#offset + FLAGS]! |= REMOVED_BIT;
  }

  hasKey(source: Uint8Array, start: number, end: number): boolean {
    return this.#keyBytes === end - start && isSameKey(this.bytes, this.keyStart, source, start, end);
  }

  /** Writes the first half of the header. The caller writes the key and the value. */
  setSizes(hash: number, keyBytes: number, valueBytes: number, isBinary: boolean): void {
    this.#words[this.#offset + HASH] = hash;
    this.#words[this.#offset + SIZES] =
      keyBytes | (valueBytes << KEY_SIZE_BITS) | (isBinary ? BINARY_BIT : 0);
  }

  /** Writes the second half of the header, and clears the flags. */
  setVersion(lsn: number, expiresAtMs: number | null): void {
    this.#setNumber(LSN, lsn);
    this.#setNumber(DEADLINE, expiresAtMs === null ? 0 : expiresAtMs + 1);
  }

  copyTo(target: CacheEntry): void {
    target.#words.set(this.#words.subarray(this.#offset, this.#offset + this.size), target.#offset);
  }

  get #keyBytes(): number {
    return this.#word(SIZES) & KEY_SIZE_MASK;
  }

  get #valueBytes(): number {
    return (this.#word(SIZES) >>> KEY_SIZE_BITS) & VALUE_SIZE_MASK;
  }

  #word(field: number): number {
    return this.#words[this.#offset + field]!;
  }

  #setNumber(field: number, value: number): void {
    this.#words[this.#offset + field] = value >>> 0;
    this.#words[this.#offset + field + 1] = Math.floor(value / 2 ** 32);
  }
}
