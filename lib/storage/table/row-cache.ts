/**
 * Caches recently read rows, so that a hot key needs no read of the store. The rows are kept as bytes in one
 * ring buffer, which gives the garbage collector nothing to trace.
 *
 *   ring    entry ▸ entry ▸ … ▸ head ▸ (free) ▸ tail ▸ entry ▸ … ▸ lapEnd
 *   entry   hash u32 | key length 11 bits | value length 20 bits | is binary 1 bit | LSN u64 |
 *           1 + deadline u64, 0 = never | key | value | padding to a multiple of 4
 *   index   buckets of 8 slots: hash u32 | 1 + offset of the entry, 0 = free
 *
 * - Offsets in the ring and sizes are counted in 4-byte words.
 * - New rows are written at the head, and overwrite the oldest.
 * - Once the ring is full, a row gets in only at its second miss within a short time. So a scan evicts nothing.
 * - Reading a row that is close to eviction moves it to the head, so rows in regular use stay cached.
 * - Adding a row to a full index bucket evicts another row of that bucket.
 * - Keys are compared as bytes, so a lookup creates no string.
 * - A key that does not exist is cached as an entry with LSN 0 and no value.
 */
import { KIB, MIB } from '../../base/limits.ts';
import { type OperationCursor, writeValue } from '../../protocol/operation-codec.ts';
import type { StoredRow } from '../../protocol/row.ts';
import { copyValue } from '../../protocol/value.ts';
import { hashOfKey, isSameKey } from './key-hash.ts';

const ENTRY_HEADER_BYTES = 24;
/** The offsets of the fields in an entry's header. */
const HASH = 0;
const SIZES = 1;
const LSN = 2;
const DEADLINE = 4;

const KEY_SIZE_BITS = 11;
const KEY_SIZE_FACTOR = 2 ** KEY_SIZE_BITS;
const KEY_SIZE_MASK = KEY_SIZE_FACTOR - 1;
/** A cached value is shorter than `ENTRY_BYTES_MAX`, so its size leaves the top bit of its word free. */
const VALUE_SIZE_MASK = 2 ** 20 - 1;
const BINARY_BIT = 1 << 31;

const BUCKET_SLOTS = 8;
const SLOT_WORDS = 2;
const BUCKET_WORDS = SLOT_WORDS * BUCKET_SLOTS;
const BUCKET_BYTES = 4 * BUCKET_WORDS;
/** The index grows only with the number of rows, because a small one stays in the CPU cache. */
const BUCKETS_AT_FIRST = 1024;
/** The index doubles above this share of used slots. A fuller one would have more full buckets. */
const USED_SLOTS_MAX = 2 / 8;
/**
 * The hash index may take at most this share of the cache's memory. For scale: an index slot takes 8 bytes,
 * and a typical cached row takes 80 bytes.
 */
const INDEX_SHARE = 1 / 4;
/**
 * A larger row would evict too many others. The limit is high because large rows gain from the cache too: at
 * 100 KB, it saves about half of the work of a read.
 */
const ENTRY_BYTES_MAX = 1 * MIB;

/** A full cache remembers about this many misses. It is a power of two. */
const MISSES_KEPT = 16_384;

const CACHE_LINE_WORDS = 16;

const ABSENT: StoredRow = { value: '', lsn: 0, expiresAtMs: null };

type RowNumbers = Pick<StoredRow, 'lsn' | 'expiresAtMs'>;

export class RowCache {
  /** The ring. An offset into it is valid until the next lookup or update. */
  readonly bytes: Buffer;
  readonly #nowMs: () => number;
  readonly #onEvicted: (rowCount: number) => void;
  readonly #words: Uint32Array;
  #slots: Uint32Array;
  #bucketMask: number;
  readonly #bucketsMax: number;
  #usedSlots = 0;
  readonly #entryWordsMax: number;
  #readCount = 0;
  /** The hashes of keys that the full cache has turned away, each in the place that its low bits select. */
  readonly #misses = new Int32Array(MISSES_KEPT);
  /** Scratch space for `prefetch`. */
  #fetched = new Uint32Array(0);
  #head = 0;
  #tail = 0;
  /** Where the older entries end: the head was there when it last wrapped around. */
  #lapEnd = 0;

  /**
   * @param bytesMax limits the total memory, which is used only as needed. A tiny limit disables the cache.
   */
  constructor(bytesMax: number, nowMs: () => number, onEvicted: (rowCount: number) => void = () => {}) {
    this.#onEvicted = onEvicted;
    this.#nowMs = nowMs;
    const buckets =
      bytesMax < 1 * KIB ? 0 : 2 ** Math.floor(Math.log2((bytesMax * INDEX_SHARE) / BUCKET_BYTES));
    const ringBytes = buckets === 0 ? 0 : Math.floor((bytesMax - buckets * BUCKET_BYTES) / 4) * 4;
    const ring = new ArrayBuffer(ringBytes);
    this.bytes = Buffer.from(ring);
    this.#words = new Uint32Array(ring);
    this.#bucketsMax = buckets;
    const firstBuckets = Math.min(buckets, BUCKETS_AT_FIRST);
    this.#slots = new Uint32Array(firstBuckets * BUCKET_WORDS);
    this.#bucketMask = firstBuckets - 1;
    this.#entryWordsMax = Math.min(ENTRY_BYTES_MAX, ringBytes / 4) / 4;
  }

  get readCount(): number {
    return this.#readCount;
  }

  /** Returns the cached row, null if the key is cached as missing, or undefined on a cache miss. */
  get(source: Uint8Array, start: number, end: number, hash: number): StoredRow | null | undefined {
    this.#readCount += 1;
    const found = this.#offsetOf(source, start, end, hash);
    if (found === undefined) return undefined;
    const offset = this.#used(found);
    if (this.isAbsentAt(offset)) return null;
    return {
      value: copyValue(
        this.bytes,
        this.valueStartAt(offset),
        this.valueEndAt(offset),
        this.isBinaryAt(offset),
      ),
      lsn: this.lsnAt(offset),
      expiresAtMs: this.expiresAtMsAt(offset),
    };
  }

  /** Returns the entry's offset, or undefined if the key is not cached or has expired. */
  find(source: Uint8Array, start: number, end: number): number | undefined {
    this.#readCount += 1;
    const offset = this.#offsetOf(source, start, end, hashOfKey(source, start, end));
    if (offset === undefined || this.#hasExpired(offset)) return undefined;
    return this.#used(offset);
  }

  /**
   * Loads the data of several keys into the processor's caches, to speed up looking them up afterwards.
   *
   * Each lookup needs two slow memory reads: the index bucket, and then the entry. This method reads the
   * buckets of all keys first, and then all their entries. The processor can then overlap the reads.
   * @param ends the boundaries of the keys in `keys`. Key `i` is `keys.subarray(ends[i], ends[i + 1])`.
   */
  prefetch(keys: Uint8Array, ends: Uint32Array, count: number): void {
    if (this.#usedSlots === 0 || count < 2) return;
    const slots = this.#slots;
    const words = this.#words;
    if (this.#fetched.length <= count) this.#fetched = new Uint32Array(2 * count);
    const fetched = this.#fetched;
    let seen = 0;
    for (let index = 0; index < count; index += 1) {
      fetched[index] = hashOfKey(keys, ends[index]!, ends[index + 1]!);
    }
    for (let index = 0; index < count; index += 1) seen ^= slots[this.#bucketOf(fetched[index]!)]!;
    for (let index = 0; index < count; index += 1) fetched[index] = this.#firstOffsetOf(fetched[index]!);
    for (let index = 0; index < count; index += 1) {
      seen ^=
        words[fetched[index]!]! ^ words[Math.min(fetched[index]! + CACHE_LINE_WORDS, words.length - 1)]!;
    }
    // Store `seen`, so that the compiler does not remove the reads above as dead code.
    fetched[count] = seen;
  }

  /** Returns 0 if no entry has this hash. */
  #firstOffsetOf(hash: number): number {
    for (let slot = this.#bucketOf(hash), left = BUCKET_SLOTS; left > 0; slot += SLOT_WORDS, left -= 1) {
      const offset = this.#offsetIn(slot, hash);
      if (offset !== undefined) return offset;
    }
    return 0;
  }

  /** Reads the clock only for a row with a deadline. */
  #hasExpired(offset: number): boolean {
    const word = offset + DEADLINE;
    return (this.#words[word]! | this.#words[word + 1]!) !== 0 && this.#numberAt(word) - 1 <= this.#nowMs();
  }

  isAbsentAt(offset: number): boolean {
    return this.lsnAt(offset) === 0;
  }

  isBinaryAt(offset: number): boolean {
    return (this.#words[offset + SIZES]! & BINARY_BIT) !== 0;
  }

  lsnAt(offset: number): number {
    return this.#numberAt(offset + LSN);
  }

  /** Returns null if the row never expires. */
  expiresAtMsAt(offset: number): number | null {
    const deadline = this.#numberAt(offset + DEADLINE);
    return deadline === 0 ? null : deadline - 1;
  }

  valueStartAt(offset: number): number {
    return 4 * offset + ENTRY_HEADER_BYTES + this.#keyBytesAt(offset);
  }

  valueEndAt(offset: number): number {
    return this.valueStartAt(offset) + this.#valueBytesAt(offset);
  }

  #keyBytesAt(offset: number): number {
    return this.#words[offset + SIZES]! & KEY_SIZE_MASK;
  }

  #valueBytesAt(offset: number): number {
    return (this.#words[offset + SIZES]! >>> KEY_SIZE_BITS) & VALUE_SIZE_MASK;
  }

  #entrySizeAt(offset: number): number {
    return entrySize(this.#keyBytesAt(offset), this.#valueBytesAt(offset));
  }

  /** Offers a key that is not cached yet. Without `row`, the key is cached as missing. */
  keep(source: Buffer, start: number, end: number, hash: number, row: StoredRow = ABSENT): void {
    if (this.#lapEnd > 0 && !this.#missesAgain(hash)) return;
    const offset = this.#add(source, start, end, hash, Buffer.byteLength(row.value), row);
    if (offset === undefined) return;
    writeValue(row.value, this.bytes, this.valueStartAt(offset));
    this.#setBinary(offset, typeof row.value !== 'string');
  }

  #missesAgain(hash: number): boolean {
    const place = hash & (MISSES_KEPT - 1);
    const isAgain = this.#misses[place] === (hash | 0);
    this.#misses[place] = hash;
    return isAgain;
  }

  /** Applies a put or delete to the cached entry of its key. An uncached key stays uncached. */
  update(
    source: Buffer,
    { isPut, isBinary, keyStart, valueStart, end, expiresAtMs }: OperationCursor,
    hash: number,
    lsn: number,
  ): void {
    let offset = this.#offsetOf(source, keyStart, valueStart, hash);
    if (offset === undefined) return;
    if (isPut && end - valueStart === this.#valueBytesAt(offset)) {
      this.#setNumbers(offset, { lsn, expiresAtMs });
    } else {
      this.#clearSlot(offset);
      offset = isPut
        ? this.#add(source, keyStart, valueStart, hash, end - valueStart, { lsn, expiresAtMs })
        : undefined;
    }
    if (offset === undefined) return;
    source.copy(this.bytes, this.valueStartAt(offset), valueStart, end);
    this.#setBinary(offset, isBinary);
  }

  clear(): void {
    this.#slots.fill(0);
    this.#usedSlots = 0;
  }

  /** Writes an entry's header and key; the caller writes the value. Returns undefined if it is too large. */
  #add(
    source: Buffer,
    start: number,
    end: number,
    hash: number,
    valueBytes: number,
    numbers: RowNumbers,
  ): number | undefined {
    const keyBytes = end - start;
    const size = entrySize(keyBytes, valueBytes);
    if (size > this.#entryWordsMax) return undefined;
    const offset = this.#allocate(size);
    this.#words[offset + HASH] = hash;
    this.#words[offset + SIZES] = valueBytes * KEY_SIZE_FACTOR + keyBytes;
    this.#setNumbers(offset, numbers);
    source.copy(this.bytes, 4 * offset + ENTRY_HEADER_BYTES, start, end);
    this.#setSlot(hash, offset);
    return offset;
  }

  #setBinary(offset: number, isBinary: boolean): void {
    const sizes = this.#words[offset + SIZES]!;
    this.#words[offset + SIZES] = isBinary ? sizes | BINARY_BIT : sizes & ~BINARY_BIT;
  }

  #setNumbers(offset: number, { lsn, expiresAtMs }: RowNumbers): void {
    this.#setNumber(offset + LSN, lsn);
    this.#setNumber(offset + DEADLINE, expiresAtMs === null ? 0 : expiresAtMs + 1);
  }

  #setNumber(word: number, value: number): void {
    this.#words[word] = value >>> 0;
    this.#words[word + 1] = Math.floor(value / 2 ** 32);
  }

  #numberAt(word: number): number {
    return this.#words[word + 1]! * 2 ** 32 + this.#words[word]!;
  }

  #offsetOf(source: Uint8Array, start: number, end: number, hash: number): number | undefined {
    if (this.#usedSlots === 0) return undefined;
    for (let slot = this.#bucketOf(hash), left = BUCKET_SLOTS; left > 0; slot += SLOT_WORDS, left -= 1) {
      const offset = this.#offsetIn(slot, hash);
      if (offset === undefined || this.#keyBytesAt(offset) !== end - start) continue;
      if (isSameKey(this.bytes, 4 * offset + ENTRY_HEADER_BYTES, source, start, end)) return offset;
    }
    return undefined;
  }

  #bucketOf(hash: number): number {
    return (hash & this.#bucketMask) * BUCKET_WORDS;
  }

  /** Returns undefined if the slot is free or has another hash. */
  #offsetIn(slot: number, hash: number): number | undefined {
    if (this.#slots[slot] !== hash) return undefined;
    const reference = this.#slots[slot + 1]!;
    return reference === 0 ? undefined : reference - 1;
  }

  #setSlot(hash: number, offset: number): void {
    if (this.#usedSlots > USED_SLOTS_MAX * BUCKET_SLOTS * (this.#bucketMask + 1)) this.#growIndex();
    const bucket = this.#bucketOf(hash);
    // This arbitrary slot is evicted if the loop finds no free one.
    let slot = bucket + ((hash >>> 28) & (BUCKET_SLOTS - 1)) * SLOT_WORDS;
    for (let index = 0; index < BUCKET_SLOTS; index += 1) {
      if (this.#slots[bucket + index * SLOT_WORDS + 1] !== 0) continue;
      slot = bucket + index * SLOT_WORDS;
      this.#usedSlots += 1;
      break;
    }
    this.#slots[slot] = hash;
    this.#slots[slot + 1] = offset + 1;
  }

  #growIndex(): void {
    if (this.#bucketMask + 1 === this.#bucketsMax) return;
    const before = this.#slots;
    this.#slots = new Uint32Array(2 * before.length);
    this.#bucketMask = 2 * this.#bucketMask + 1;
    this.#usedSlots = 0;
    for (let slot = 0; slot < before.length; slot += SLOT_WORDS) {
      if (before[slot + 1] !== 0) this.#setSlot(before[slot]!, before[slot + 1]! - 1);
    }
  }

  /** The entry's bytes stay in the ring until new entries overwrite them. */
  #clearSlot(offset: number): void {
    const bucket = this.#bucketOf(this.#words[offset + HASH]!);
    for (let index = 0; index < BUCKET_SLOTS; index += 1) {
      const slot = bucket + index * SLOT_WORDS;
      if (this.#slots[slot + 1] !== offset + 1) continue;
      this.#slots[slot + 1] = 0;
      this.#usedSlots -= 1;
    }
  }

  /** Moves an entry that is close to eviction to the head, and returns its offset. */
  #used(offset: number): number {
    const ahead = offset >= this.#head ? offset - this.#head : offset - this.#head + this.#words.length;
    if (4 * ahead >= this.#words.length) return offset;
    const hash = this.#words[offset + HASH]!;
    const size = this.#entrySizeAt(offset);
    this.#clearSlot(offset);
    // The new entry may overlap the old one. That is safe, because `#allocate` changes no bytes.
    const newOffset = this.#allocate(size);
    this.#words.copyWithin(newOffset, offset, offset + size);
    this.#setSlot(hash, newOffset);
    return newOffset;
  }

  /** Allocates `size` words at the head, evicting the oldest entries, and returns their offset. */
  #allocate(size: number): number {
    if (this.#head + size > this.#words.length) {
      // Entries are never split, so evict those at the end of the ring, and wrap around.
      this.#forgetBefore(this.#lapEnd);
      this.#lapEnd = this.#head;
      this.#head = 0;
      this.#tail = 0;
    }
    const offset = this.#head;
    this.#head += size;
    this.#forgetBefore(Math.min(this.#head, this.#lapEnd));
    return offset;
  }

  #forgetBefore(end: number): void {
    const usedSlots = this.#usedSlots;
    while (this.#tail < end) {
      const size = this.#entrySizeAt(this.#tail);
      this.#clearSlot(this.#tail);
      this.#tail += size;
    }
    this.#onEvicted(usedSlots - this.#usedSlots);
  }
}

function entrySize(keyBytes: number, valueBytes: number): number {
  return (ENTRY_HEADER_BYTES + keyBytes + valueBytes + 3) >> 2;
}
