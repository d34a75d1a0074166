import { mixText, scatter } from '../../base/text-hash.ts';

const SLOT_COUNT = 2 ** 18;
/** A key may take any slot of its bucket. */
const BUCKET_SLOTS = 8;
const KEY_END_LENGTH = 16;
/**
 * The reads before an offer, by the number of the key's loans that were in vain. A session or a counter is read only
 * once or twice between its writes. One loan in vain counts as bad luck, because it also happens to a hot key.
 */
const READS_BEFORE_OFFER = [3, 3, 12, 48, 192] as const;
/** A loan with this many hits has saved more round trips than its offer and its recall have cost. */
const PAYING_HITS = 3;

/** Counts the reads of each key since its last write, in a table of fixed size, and so picks the keys to borrow. */
export class ReadCounts {
  readonly #keyHashes = new Uint32Array(SLOT_COUNT);
  readonly #positionHashes = new Int32Array(SLOT_COUNT);
  readonly #reads = new Uint8Array(SLOT_COUNT);
  readonly #vainLoans = new Uint8Array(SLOT_COUNT);
  #replacedCount = 0;

  /** Counts a read. Returns true if the key is worth a loan, and then begins to count anew. */
  note(key: string, position: string): boolean {
    const slot = this.#claim(key);
    const positionHash = mixText(0, position);
    if (this.#positionHashes[slot] !== positionHash) this.#noteWrite(slot);
    const isWorthLoan = this.#isDue(slot);
    this.#positionHashes[slot] = positionHash;
    this.#reads[slot] = isWorthLoan ? 0 : this.#reads[slot]! + 1;
    return isWorthLoan;
  }

  /** Counts a read that has brought no row. Only a read with a row can lead to an offer, so the count stops before that. */
  noteWithoutRow(key: string): void {
    const slot = this.#claim(key);
    if (!this.#isDue(slot)) this.#reads[slot] = this.#reads[slot]! + 1;
  }

  /** Returns true if the next read of this key makes it worth a loan, unless it has changed. */
  isDue(key: string): boolean {
    const slot = this.#slotOf(key);
    return slot !== undefined && this.#isDue(slot);
  }

  /** Takes note that a copy was recalled or evicted. If it had no hit, its loan was in vain. */
  noteEnd(key: string, hits: number): void {
    const slot = this.#claim(key);
    if (hits >= PAYING_HITS) this.#vainLoans[slot] = 0;
    if (hits === 0) {
      this.#vainLoans[slot] = Math.min(this.#vainLoans[slot]! + 1, READS_BEFORE_OFFER.length - 1);
    }
  }

  /** A missing key has no position. Without this call, a lock would seem unchanged from one taking to the next. */
  reset(key: string): void {
    const slot = this.#slotOf(key);
    if (slot !== undefined) this.#noteWrite(slot);
  }

  #isDue(slot: number): boolean {
    return this.#reads[slot]! + 1 >= READS_BEFORE_OFFER[this.#vainLoans[slot]!]!;
  }

  #slotOf(key: string): number | undefined {
    const keyHash = hashOf(key);
    const slot = this.#slotFor(keyHash, bucketOf(key, keyHash));
    return slot !== undefined && this.#keyHashes[slot] === keyHash ? slot : undefined;
  }

  /** Forgives a loan in vain if a loan of the old value would have paid. Otherwise bad luck could bar a key for ever. */
  #noteWrite(slot: number): void {
    const wouldHavePaid = this.#reads[slot]! >= READS_BEFORE_OFFER[0] + PAYING_HITS;
    if (wouldHavePaid) this.#vainLoans[slot] = Math.max(this.#vainLoans[slot]! - 1, 0);
    this.#reads[slot] = 0;
  }

  /** Returns the key's slot. In a full bucket it takes an arbitrary one, so that no keys displace each other for ever. */
  #claim(key: string): number {
    const keyHash = hashOf(key);
    const start = bucketOf(key, keyHash);
    let slot = this.#slotFor(keyHash, start);
    if (slot === undefined) {
      this.#replacedCount = (this.#replacedCount + 1) % SLOT_COUNT;
      slot = start + (scatter(this.#replacedCount) % BUCKET_SLOTS);
    }
    if (this.#keyHashes[slot] !== keyHash) {
      this.#keyHashes[slot] = keyHash;
      this.#reads[slot] = 0;
      this.#vainLoans[slot] = 0;
    }
    return slot;
  }

  /** Returns the slot that the key has, or else a vacant one of its bucket. */
  #slotFor(keyHash: number, start: number): number | undefined {
    let vacantSlot;
    for (let slot = start; slot < start + BUCKET_SLOTS; slot += 1) {
      if (this.#keyHashes[slot] === keyHash) return slot;
      if (this.#reads[slot] === 0 && this.#vainLoans[slot] === 0) vacantSlot ??= slot;
    }
    return vacantSlot;
  }
}

function hashOf(key: string): number {
  return scatter(mixText(0, key));
}

/** Returns the first slot of a key's bucket. Among 50,000 keys, two may well have the same hash, so their ends count again. */
function bucketOf(key: string, keyHash: number): number {
  return (scatter(mixText(keyHash, key.slice(-KEY_END_LENGTH))) * BUCKET_SLOTS) % SLOT_COUNT;
}
