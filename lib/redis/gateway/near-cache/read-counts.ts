import { mixText, scatter } from '../../../base/text-hash.ts';

const SLOT_COUNT = 2 ** 18;
/** The number of slots per hash bucket. A key may use any slot of its bucket. */
const BUCKET_SLOTS = 8;
const KEY_END_LENGTH = 16;
/**
 * How often a key must be read unchanged before it is cached, by the number of times that it was cached
 * without a hit. Three reads keep out sessions and counters, which are read once or twice between writes. The
 * first waste is forgiven, because even a hot key is sometimes written right after it is cached.
 */
const READS_BEFORE_OFFER = [3, 3, 12, 48, 192] as const;
/** This many hits repay the round trips for a lease and its invalidation. */
const PAYING_HITS = 3;

/**
 * The near cache's admission policy. It counts each key's reads since its last write, in a fixed-size table.
 */
export class ReadCounts {
  readonly #keyHashes = new Uint32Array(SLOT_COUNT);
  readonly #positionHashes = new Int32Array(SLOT_COUNT);
  readonly #reads = new Uint8Array(SLOT_COUNT);
  readonly #wastedLeases = new Uint8Array(SLOT_COUNT);
  #replacedCount = 0;

  /** Counts a read. Returns true if the key is now worth caching, and resets its count in that case. */
  note(key: string, position: string): boolean {
    const slot = this.#claim(key);
    const positionHash = mixText(0, position);
    if (this.#positionHashes[slot] !== positionHash) this.#noteWrite(slot);
    const isWorthLeasing = this.#isDue(slot);
    this.#positionHashes[slot] = positionHash;
    this.#reads[slot] = isWorthLeasing ? 0 : this.#reads[slot]! + 1;
    return isWorthLeasing;
  }

  /** Counts a read that gave no value to cache. It stops one short of the threshold. */
  noteWithoutRow(key: string): void {
    const slot = this.#claim(key);
    if (!this.#isDue(slot)) this.#reads[slot] = this.#reads[slot]! + 1;
  }

  /** Returns whether the key is one read short of its threshold. */
  isDue(key: string): boolean {
    const slot = this.#slotOf(key);
    return slot !== undefined && this.#isDue(slot);
  }

  /** Adjusts the threshold of an invalidated or evicted key by the hits that its copy served. */
  noteEnd(key: string, hits: number): void {
    const slot = this.#claim(key);
    if (hits >= PAYING_HITS) this.#wastedLeases[slot] = 0;
    if (hits === 0) {
      this.#wastedLeases[slot] = Math.min(this.#wastedLeases[slot]! + 1, READS_BEFORE_OFFER.length - 1);
    }
  }

  /** Call this after a write. Reads alone miss some: in GET, SET, DEL, GET, the key seems unchanged. */
  reset(key: string): void {
    const slot = this.#slotOf(key);
    if (slot !== undefined) this.#noteWrite(slot);
  }

  #isDue(slot: number): boolean {
    return this.#reads[slot]! + 1 >= READS_BEFORE_OFFER[this.#wastedLeases[slot]!]!;
  }

  #slotOf(key: string): number | undefined {
    const keyHash = hashOf(key);
    const slot = this.#slotFor(keyHash, bucketOf(key, keyHash));
    return slot !== undefined && this.#keyHashes[slot] === keyHash ? slot : undefined;
  }

  /**
   * Restarts the count, and lowers the threshold if caching the old value would have paid off. Otherwise a
   * few badly timed writes could keep a popular key out forever.
   */
  #noteWrite(slot: number): void {
    const wouldHavePaid = this.#reads[slot]! >= READS_BEFORE_OFFER[0] + PAYING_HITS;
    if (wouldHavePaid) this.#wastedLeases[slot] = Math.max(this.#wastedLeases[slot]! - 1, 0);
    this.#reads[slot] = 0;
  }

  /**
   * Finds or assigns the key's slot. In a full bucket, the victim is pseudo-random: with a fixed choice, two
   * hot keys could keep resetting each other's counts.
   */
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
      this.#wastedLeases[slot] = 0;
    }
    return slot;
  }

  /** Returns the key's slot in the bucket at `start`, or else a vacant one, if any. */
  #slotFor(keyHash: number, start: number): number | undefined {
    let vacantSlot;
    for (let slot = start; slot < start + BUCKET_SLOTS; slot += 1) {
      if (this.#keyHashes[slot] === keyHash) return slot;
      if (this.#reads[slot] === 0 && this.#wastedLeases[slot] === 0) vacantSlot ??= slot;
    }
    return vacantSlot;
  }
}

function hashOf(key: string): number {
  return scatter(mixText(0, key));
}

/**
 * Returns the first slot of a key's bucket. Among 50,000 keys, two may well share a 32-bit hash. Mixing in
 * the key's end usually puts them in different buckets.
 */
function bucketOf(key: string, keyHash: number): number {
  return (scatter(mixText(keyHash, key.slice(-KEY_END_LENGTH))) * BUCKET_SLOTS) % SLOT_COUNT;
}
