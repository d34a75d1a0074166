/**
 * Caches rows, so that a read needs no SQLite. The rows are kept as bytes, which gives the garbage collector nothing
 * to trace, and a lookup creates no string. Every write passes through `update`, so no entry is ever out of date.
 *
 * - While there is room, every row that is read, written or scanned gets in. So a table that fits is cached whole.
 * - In a full cache, a row gets in only at its second miss within a short time. So a scan evicts nothing.
 * - But rows that got in without a read are only a guess. As many others may replace them at their first miss.
 * - Eviction takes the oldest rows, and gives a second chance to those that have been read (CLOCK).
 * - A missing key is cached too, but counts as garbage, so that such keys can't make the cache grow.
 * - Each change cleans a little (see cache-segments.ts), so nothing pauses for long.
 */
import { KIB, MIB } from '../../../base/limits.ts';
import { type OperationCursor, writeValue } from '../../../protocol/operation-codec.ts';
import type { StoredRow } from '../../../protocol/row.ts';
import { copyValue } from '../../../protocol/value.ts';
import type { CachedRow, CachedRows } from '../../hot-reads.ts';
import { hashOfKey } from '../key-hash.ts';
import { CacheEntry, ENTRY_WORDS_MAX, entrySize } from './cache-entry.ts';
import { CacheIndex } from './cache-index.ts';
import { CacheSegments } from './cache-segments.ts';

/** Garbage may take this share of the memory in use, or `GARBAGE_BYTES_MIN`. Less would mean more copying. */
const GARBAGE_SHARE = 1 / 5;
const GARBAGE_BYTES_MIN = 16 * MIB;
/** The share of the limit that is reserved for garbage, which never gets more. */
const GARBAGE_RESERVE = 1 / 8;
/** A change cleans up to this many times its own size. That frees twice as much garbage as the change makes. */
const CLEANING_FACTOR = 2 / GARBAGE_RESERVE;
/** One segment is being cleaned, and one is being filled. */
const RESERVED_SEGMENTS = 2;

/** A full cache remembers about one miss for this many of its bytes. */
const BYTES_PER_MISS = 4 * KIB;
const MISSES_MIN = 16_384;

const ABSENT: StoredRow = { value: '', lsn: 0, expiresAtMs: null };

export class RowCache implements CachedRows {
  readonly #bytesMax: number;
  readonly #nowMs: () => number;
  readonly #onEvicted: () => void;
  #index: CacheIndex;
  #segments: CacheSegments;
  readonly #entry = new CacheEntry();
  readonly #moved = new CacheEntry();
  /** The hashes of keys that the full cache has turned away. */
  readonly #misses: Int32Array;
  #scratch = new Uint32Array(0);
  /** The size of the rows that got in without a read, less that of those admitted in their place. */
  #guessedWords = 0;
  #readCount = 0;
  #lossCount = 0;

  /** @param bytesMax limits the total memory, which is used only as needed. A tiny limit disables the cache. */
  constructor(bytesMax: number, nowMs: () => number, onEvicted: () => void = () => {}) {
    this.#bytesMax = bytesMax;
    this.#nowMs = nowMs;
    this.#onEvicted = onEvicted;
    this.#index = new CacheIndex(bytesMax);
    this.#segments = new CacheSegments(bytesMax);
    this.#misses = new Int32Array(Math.max(Math.floor(bytesMax / BYTES_PER_MISS), MISSES_MIN));
  }

  get readCount(): number {
    return this.#readCount;
  }

  /** Rises whenever the cache drops a row, or turns one away for lack of room. */
  get lossCount(): number {
    return this.#lossCount;
  }

  get sizeBytes(): number {
    return 4 * this.#segments.usedWords + this.#index.sizeBytes;
  }

  /** An eviction leaves a little room. The margin keeps that from admitting a row at its first miss. */
  get hasRoom(): boolean {
    return this.#roomBytes > this.#segments.segmentWords;
  }

  /** True if so much is free that filling it is worth a scan of the table. */
  get hasMuchRoom(): boolean {
    return this.#roomBytes > this.#bytesMax / 8;
  }

  get #roomBytes(): number {
    const { garbageWords, segmentWords } = this.#segments;
    const rowBytesMax = (1 - GARBAGE_RESERVE) * this.#bytesMax - 4 * RESERVED_SEGMENTS * segmentWords;
    return rowBytesMax - (this.sizeBytes - 4 * garbageWords);
  }

  /** Returns the cached row, null if the key is cached as missing, or undefined on a cache miss. */
  get(source: Uint8Array, start: number, end: number, hash: number): StoredRow | null | undefined {
    return storedRowIn(this.#read(source, start, end, hash));
  }

  /** Finds an entry, even if it has expired. That does not count as a read, so it keeps no row from eviction. */
  peek(source: Uint8Array, start: number, end: number, hash: number): CachedRow | undefined {
    return this.#locate(source, start, end, hash);
  }

  find(source: Uint8Array, start: number, end: number): CachedRow | undefined {
    const entry = this.#read(source, start, end, hashOfKey(source, start, end));
    const expiresAtMs = entry?.expiresAtMs ?? null;
    return expiresAtMs !== null && expiresAtMs <= this.#nowMs() ? undefined : entry;
  }

  prefetch(keys: Uint8Array, ends: Uint32Array, count: number): void {
    if (count < 2) return;
    const hashes = this.#scratchFor(count);
    for (let index = 0; index < count; index += 1) {
      hashes[index] = hashOfKey(keys, ends[index]!, ends[index + 1]!);
    }
    this.prefetchHashes(hashes, count);
  }

  /**
   * Each lookup needs two slow memory reads: the slot, and then the entry. This method reads the slots of all keys
   * first, and then all their entries. The processor can then overlap the reads.
   */
  prefetchHashes(hashes: Uint32Array, count: number): void {
    if (count < 2) return;
    const references = this.#scratchFor(count);
    let seen = 0;
    for (let index = 0; index < count; index += 1) seen ^= this.#index.touch(hashes[index]!);
    for (let index = 0; index < count; index += 1) references[index] = this.#index.find(hashes[index]!, 0);
    for (let index = 0; index < count; index += 1) {
      if (references[index] !== 0) seen ^= this.#segments.touch(references[index]!);
    }
    // Store `seen`, so that the compiler does not remove the reads above as dead code.
    references[count] = seen;
  }

  #scratchFor(count: number): Uint32Array {
    if (this.#scratch.length <= count) this.#scratch = new Uint32Array(2 * count);
    return this.#scratch;
  }

  /** Offers a key after a miss. Without `row`, the key is cached as missing. */
  keep(source: Buffer, start: number, end: number, hash: number, row: StoredRow = ABSENT): void {
    const { hasRoom } = this;
    const replacesGuess = !hasRoom && this.#guessedWords > 0 && row !== ABSENT;
    if (!hasRoom && !replacesGuess && !this.#missesAgain(hash)) return;
    const valueBytes = Buffer.byteLength(row.value);
    const size = entrySize(end - start, valueBytes);
    if (replacesGuess) this.#guessedWords -= size;
    const entry = this.#add(hash, size);
    if (entry === undefined) return;
    entry.setSizes(hash, end - start, valueBytes, typeof row.value !== 'string');
    entry.setVersion(row.lsn, row.expiresAtMs);
    source.copy(entry.bytes, entry.keyStart, start, end);
    writeValue(row.value, entry.bytes, entry.valueStart);
    if (row === ABSENT) this.#segments.addGarbage(entry);
    this.#clean(size);
  }

  /** Applies a put or a delete. A key that is not cached gets in only if there is room. */
  update(source: Buffer, operation: OperationCursor, hash: number, lsn: number): void {
    const { isPut, keyStart, valueStart, end } = operation;
    const size = isPut ? entrySize(valueStart - keyStart, end - valueStart) : 0;
    const old = this.#locate(source, keyStart, valueStart, hash);
    const oldSize = old?.size ?? 0;
    const wasRead = old?.isRead ?? false;
    let entry = old;
    const isInPlace = old !== undefined && !old.isAbsent && oldSize === size;
    if (!isInPlace) {
      if (old !== undefined) this.#remove(old);
      const isAdmitted = isPut && (old !== undefined || this.hasRoom);
      if (isPut && !isAdmitted) this.#lossCount += 1;
      entry = isAdmitted ? this.#add(hash, size) : undefined;
      if (entry !== undefined && old === undefined) {
        this.#guessedWords = Math.min(this.#guessedWords + size, this.#segments.usedWords);
      }
    }
    if (entry !== undefined) {
      entry.setSizes(hash, valueStart - keyStart, end - valueStart, operation.isBinary);
      entry.setVersion(lsn, operation.expiresAtMs);
      entry.isRead = wasRead;
      source.copy(entry.bytes, entry.keyStart, keyStart, end);
    }
    if (!isInPlace) this.#clean(Math.max(oldSize, entry === undefined ? 0 : size));
  }

  clear(): void {
    this.#index = new CacheIndex(this.#bytesMax);
    this.#segments = new CacheSegments(this.#bytesMax);
    this.#guessedWords = 0;
    this.#lossCount += 1;
  }

  #read(source: Uint8Array, start: number, end: number, hash: number): CacheEntry | undefined {
    this.#readCount += 1;
    const entry = this.#locate(source, start, end, hash);
    if (entry !== undefined) entry.isRead = true;
    return entry;
  }

  #locate(source: Uint8Array, start: number, end: number, hash: number): CacheEntry | undefined {
    for (let skipCount = 0; ; skipCount += 1) {
      const reference = this.#index.find(hash, skipCount);
      if (reference === 0) return undefined;
      this.#segments.open(this.#entry, reference);
      if (this.#entry.hasKey(source, start, end)) return this.#entry;
    }
  }

  #missesAgain(hash: number): boolean {
    const place = hash % this.#misses.length;
    const isAgain = this.#misses[place] === hash;
    this.#misses[place] = hash;
    return isAgain;
  }

  /** Returns a new entry in the index, which the caller must fill. */
  #add(hash: number, size: number): CacheEntry | undefined {
    if (size > Math.min(ENTRY_WORDS_MAX, this.#segments.segmentWords) || this.#index.isCrowded(hash)) {
      return undefined;
    }
    if (!this.#allocate(this.#entry, size)) {
      this.#lossCount += 1;
      this.#clean(size);
      return undefined;
    }
    this.#index.add(hash, this.#entry.reference);
    return this.#entry;
  }

  #allocate(entry: CacheEntry, size: number): boolean {
    return this.#segments.allocate(entry, size, this.#bytesMax - this.#index.sizeBytes);
  }

  #remove(entry: CacheEntry): void {
    this.#index.remove(entry.hash, entry.reference);
    entry.markRemoved();
    if (!entry.isAbsent) this.#segments.addGarbage(entry);
  }

  /** Evicts rows while there are too many, and moves them while there is too much garbage. */
  #clean(changedWords: number): void {
    const entry = this.#entry;
    for (let wordsLeft = CLEANING_FACTOR * changedWords; wordsLeft > 0; wordsLeft -= entry.size) {
      const isOverfull = this.#roomBytes < 0;
      if (!isOverfull && !this.#hasMuchGarbage) return;
      if (!this.#segments.nextToClean(entry, isOverfull ? 'oldest' : 'emptiest')) return;
      if (entry.isRemoved) continue;
      const isAtRisk = isOverfull || entry.isAbsent;
      const isKept = entry.isRead || !isAtRisk;
      if (isAtRisk) entry.isRead = false;
      if (!isKept || !this.#move(entry)) this.#evict(entry);
    }
  }

  get #hasMuchGarbage(): boolean {
    const { garbageWords, usedWords } = this.#segments;
    const allowedBytes = Math.max(GARBAGE_SHARE * 4 * usedWords, GARBAGE_BYTES_MIN);
    return 4 * garbageWords > Math.min(allowedBytes, GARBAGE_RESERVE * this.#bytesMax);
  }

  #move(entry: CacheEntry): boolean {
    const moved = this.#moved;
    if (!this.#allocate(moved, entry.size)) return false;
    entry.copyTo(moved);
    this.#index.replace(entry.hash, entry.reference, moved.reference);
    this.#segments.addGarbage(entry.isAbsent ? moved : entry);
    return true;
  }

  #evict(entry: CacheEntry): void {
    this.#remove(entry);
    if (entry.isAbsent) return;
    this.#lossCount += 1;
    this.#onEvicted();
  }
}

/** Returns null for a key that is cached as missing. */
export function storedRowIn(entry: CachedRow | undefined): StoredRow | null | undefined {
  if (entry === undefined) return undefined;
  if (entry.isAbsent) return null;
  const value = copyValue(entry.bytes, entry.valueStart, entry.valueEnd, entry.isBinary);
  return { value, lsn: entry.lsn, expiresAtMs: entry.expiresAtMs };
}
