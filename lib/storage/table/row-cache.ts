/**
 * Rows that were read lately, as bytes in one block of memory: a hot key costs no read of the store, and
 * a million of them nothing for the garbage collector to look at.
 *
 *   ring    entry ▸ entry ▸ … ▸ head ▸ (free) ▸ tail ▸ entry ▸ … ▸ lapEnd
 *   entry   hash u32 | key bytes 11 bits | value bytes 21 bits | LSN u64 | 1 + deadline u64, 0 = never | key | value | to a multiple of 4
 *   index   buckets of 8 slots: hash u32 | 1 + place of the entry, 0 = free
 *
 * Places and sizes of entries count in words of 4 bytes. New rows are written at the head and take the place
 * of the oldest. A row that is read when its turn is near is written anew, so what is read once in a while
 * stays. A bucket that is full forgets one row: it is only a cache. Keys are bytes here, so a request finds
 * its row without making a string. That there is no row of a key is kept as one without a value whose LSN is
 * 0.
 */
import { KIB, MIB } from '../../base/limits.ts';
import type { OperationCursor } from '../../protocol/operation-codec.ts';
import type { StoredRow } from '../../protocol/row.ts';
import { hashOfKey, isSameKey } from './key-hash.ts';

const ENTRY_HEADER_BYTES = 24;
/** Words of it. */
const HASH = 0;
const SIZES = 1;
const LSN = 2;
const DEADLINE = 4;

const KEY_SIZE_BITS = 11;
const KEY_SIZE_FACTOR = 2 ** KEY_SIZE_BITS;
const KEY_SIZE_MASK = KEY_SIZE_FACTOR - 1;

const BUCKET_SLOTS = 8;
const SLOT_WORDS = 2;
const BUCKET_WORDS = SLOT_WORDS * BUCKET_SLOTS;
const BUCKET_BYTES = 4 * BUCKET_WORDS;
/**
 * The index grows with the rows: one that is no larger than it has to be stays in the caches of the
 * processor.
 */
const BUCKETS_AT_FIRST = 1024;
/**
 * The index doubles beyond this share. In a fuller one more buckets overflow, and their rows are read from
 * the store again and again.
 */
const USED_SLOTS_MAX = 2 / 8;
/** At most; at least half of that. An entry has 28 bytes and more, mostly about 80, and a slot has 8. */
const INDEX_SHARE = 1 / 4;
/**
 * To read and encode a row of a hundred kilobytes takes as long as to send it. A larger one would take the
 * place of too many others.
 */
const ENTRY_BYTES_MAX = 1 * MIB;

const CACHE_LINE_WORDS = 16;

const ABSENT: StoredRow = { value: '', lsn: 0, expiresAtMs: null };

type RowNumbers = Pick<StoredRow, 'lsn' | 'expiresAtMs'>;

export class RowCache {
  /** Keys and values stand here. A place is valid until the next call that finds, keeps or drops. */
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
  /** For `prefetch`. */
  #fetched = new Uint32Array(0);
  /** Where the next entry goes. */
  #head = 0;
  /** The oldest entry of the last lap; all before it and behind the head is free. */
  #tail = 0;
  /** Where the last lap ended. */
  #lapEnd = 0;

  /**
   * @param bytesMax memory in all; it is taken as it is needed. Too little for a bucket and a row = keeps
   * nothing.
   * @param nowMs by which rows expire.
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

  /** Rows that were asked for, in all. */
  get readCount(): number {
    return this.#readCount;
  }

  /** Null where there is none, undefined where that is not known here. */
  get(source: Uint8Array, start: number, end: number, hash: number): StoredRow | null | undefined {
    this.#readCount += 1;
    const found = this.#placeOf(source, start, end, hash);
    if (found === undefined) return undefined;
    const place = this.#used(found);
    if (this.isAbsentAt(place)) return null;
    return {
      value: this.bytes.toString('utf8', this.valueStartAt(place), this.valueEndAt(place)),
      lsn: this.lsnAt(place),
      expiresAtMs: this.expiresAtMsAt(place),
    };
  }

  /** @returns the place of the row whose key is `source[start, end)`; undefined also where it has expired. */
  find(source: Uint8Array, start: number, end: number): number | undefined {
    this.#readCount += 1;
    const place = this.#placeOf(source, start, end, hashOfKey(source, start, end));
    if (place === undefined || this.#hasExpired(place)) return undefined;
    return this.#used(place);
  }

  /**
   * To find a row is to wait for memory twice, for its bucket and for its entry. The processor waits for many
   * places at once where little else lies between them, so they are all looked at here in short loops, and
   * are in its caches afterwards.
   * @param ends key `i` is `keys[ends[i], ends[i + 1])`.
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
    for (let index = 0; index < count; index += 1) fetched[index] = this.#firstPlaceOf(fetched[index]!);
    for (let index = 0; index < count; index += 1) {
      seen ^=
        words[fetched[index]!]! ^ words[Math.min(fetched[index]! + CACHE_LINE_WORDS, words.length - 1)]!;
    }
    // Stored so that the compiler does not drop the reads above.
    fetched[count] = seen;
  }

  /** Where the first entry with this hash begins; 0 where there is none. */
  #firstPlaceOf(hash: number): number {
    for (let slot = this.#bucketOf(hash), left = BUCKET_SLOTS; left > 0; slot += SLOT_WORDS, left -= 1) {
      const place = this.#placeIn(slot, hash);
      if (place !== undefined) return place;
    }
    return 0;
  }

  /** Most rows never expire: then nobody asks for the time. */
  #hasExpired(place: number): boolean {
    const word = place + DEADLINE;
    return (this.#words[word]! | this.#words[word + 1]!) !== 0 && this.#numberAt(word) - 1 <= this.#nowMs();
  }

  /** Known to have no row. */
  isAbsentAt(place: number): boolean {
    return this.lsnAt(place) === 0;
  }

  lsnAt(place: number): number {
    return this.#numberAt(place + LSN);
  }

  /** Null where the row never expires. */
  expiresAtMsAt(place: number): number | null {
    const deadline = this.#numberAt(place + DEADLINE);
    return deadline === 0 ? null : deadline - 1;
  }

  valueStartAt(place: number): number {
    return 4 * place + ENTRY_HEADER_BYTES + this.#keyBytesAt(place);
  }

  valueEndAt(place: number): number {
    return this.valueStartAt(place) + this.#valueBytesAt(place);
  }

  #keyBytesAt(place: number): number {
    return this.#words[place + SIZES]! & KEY_SIZE_MASK;
  }

  #valueBytesAt(place: number): number {
    return this.#words[place + SIZES]! >>> KEY_SIZE_BITS;
  }

  #entrySizeAt(place: number): number {
    return entrySize(this.#keyBytesAt(place), this.#valueBytesAt(place));
  }

  /** Of a key that it does not know. */
  keep(source: Buffer, start: number, end: number, hash: number, row: StoredRow = ABSENT): void {
    const place = this.#add(source, start, end, hash, Buffer.byteLength(row.value), row);
    if (place !== undefined) this.bytes.write(row.value, this.valueStartAt(place), 'utf8');
  }

  /** The key was written or deleted: where its row is here, it stays here as it is now. */
  renew(
    source: Buffer,
    { isPut, keyStart, valueStart, end, expiresAtMs }: OperationCursor,
    hash: number,
    lsn: number,
  ): void {
    let place = this.#placeOf(source, keyStart, valueStart, hash);
    if (place === undefined) return;
    if (isPut && end - valueStart === this.#valueBytesAt(place)) {
      this.#setNumbers(place, { lsn, expiresAtMs });
    } else {
      this.#clearSlot(place);
      place = isPut
        ? this.#add(source, keyStart, valueStart, hash, end - valueStart, { lsn, expiresAtMs })
        : undefined;
    }
    if (place !== undefined) source.copy(this.bytes, this.valueStartAt(place), valueStart, end);
  }

  /**
   * An entry whose value is still to be written.
   * @returns its place; undefined where it would take too much room.
   */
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
    const place = this.#makeRoom(size);
    this.#words[place + HASH] = hash;
    this.#words[place + SIZES] = valueBytes * KEY_SIZE_FACTOR + keyBytes;
    this.#setNumbers(place, numbers);
    source.copy(this.bytes, 4 * place + ENTRY_HEADER_BYTES, start, end);
    this.#setSlot(hash, place);
    return place;
  }

  #setNumbers(place: number, { lsn, expiresAtMs }: RowNumbers): void {
    this.#setNumber(place + LSN, lsn);
    this.#setNumber(place + DEADLINE, expiresAtMs === null ? 0 : expiresAtMs + 1);
  }

  #setNumber(word: number, value: number): void {
    this.#words[word] = value >>> 0;
    this.#words[word + 1] = Math.floor(value / 2 ** 32);
  }

  #numberAt(word: number): number {
    return this.#words[word + 1]! * 2 ** 32 + this.#words[word]!;
  }

  #placeOf(source: Uint8Array, start: number, end: number, hash: number): number | undefined {
    if (this.#usedSlots === 0) return undefined;
    for (let slot = this.#bucketOf(hash), left = BUCKET_SLOTS; left > 0; slot += SLOT_WORDS, left -= 1) {
      const place = this.#placeIn(slot, hash);
      if (place === undefined || this.#keyBytesAt(place) !== end - start) continue;
      if (isSameKey(this.bytes, 4 * place + ENTRY_HEADER_BYTES, source, start, end)) return place;
    }
    return undefined;
  }

  #bucketOf(hash: number): number {
    return (hash & this.#bucketMask) * BUCKET_WORDS;
  }

  /** Of a slot that holds this hash. */
  #placeIn(slot: number, hash: number): number | undefined {
    if (this.#slots[slot] !== hash) return undefined;
    const reference = this.#slots[slot + 1]!;
    return reference === 0 ? undefined : reference - 1;
  }

  #setSlot(hash: number, place: number): void {
    if (this.#usedSlots > USED_SLOTS_MAX * BUCKET_SLOTS * (this.#bucketMask + 1)) this.#growIndex();
    const bucket = this.#bucketOf(hash);
    // Of a full bucket any will do.
    let slot = bucket + ((hash >>> 28) & (BUCKET_SLOTS - 1)) * SLOT_WORDS;
    for (let index = 0; index < BUCKET_SLOTS; index += 1) {
      if (this.#slots[bucket + index * SLOT_WORDS + 1] !== 0) continue;
      slot = bucket + index * SLOT_WORDS;
      this.#usedSlots += 1;
      break;
    }
    this.#slots[slot] = hash;
    this.#slots[slot + 1] = place + 1;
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

  /** An entry without a slot is not found any more; its bytes are used again when their turn comes. */
  #clearSlot(place: number): void {
    const bucket = this.#bucketOf(this.#words[place + HASH]!);
    for (let index = 0; index < BUCKET_SLOTS; index += 1) {
      const slot = bucket + index * SLOT_WORDS;
      if (this.#slots[slot + 1] !== place + 1) continue;
      this.#slots[slot + 1] = 0;
      this.#usedSlots -= 1;
    }
  }

  /**
   * A row that would soon be overwritten is written at the head again.
   * @returns its place now.
   */
  #used(place: number): number {
    const ahead = place >= this.#head ? place - this.#head : place - this.#head + this.#words.length;
    if (4 * ahead >= this.#words.length) return place;
    const hash = this.#words[place + HASH]!;
    const size = this.#entrySizeAt(place);
    this.#clearSlot(place);
    // Room may be made of its own bytes, but nothing is written yet: they are still there.
    const newPlace = this.#makeRoom(size);
    this.#words.copyWithin(newPlace, place, place + size);
    this.#setSlot(hash, newPlace);
    return newPlace;
  }

  /** @returns where the next `size` words are free; the head is behind them. */
  #makeRoom(size: number): number {
    if (this.#head + size > this.#words.length) {
      // An entry is never split.
      this.#forgetBefore(this.#lapEnd);
      this.#lapEnd = this.#head;
      this.#head = 0;
      this.#tail = 0;
    }
    const place = this.#head;
    this.#head += size;
    this.#forgetBefore(Math.min(this.#head, this.#lapEnd));
    return place;
  }

  /** Of the last lap. */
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
