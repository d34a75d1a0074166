import { mixText, scatter } from '../../base/text-hash.ts';

const SLOT_COUNT = 2 ** 18;
/** The number of slots per hash bucket. A key may use any slot of its bucket. */
const BUCKET_SLOTS = 8;
const KEY_END_LENGTH = 16;
/**
 * How often a key must be read without changing before it is cached. The array index is the number of times
 * that the key was cached in vain, without getting a single hit.
 *
 * Requiring at least three reads keeps out web sessions and counters, which are read only once or twice
 * between writes. The first two thresholds are equal, because even a hot key is sometimes written right after
 * it is cached.
 */
const READS_BEFORE_OFFER = [3, 3, 12, 48, 192] as const;
/**
 * Caching a key pays off after this many cache hits. Each hit saves a round trip, but caching costs round
 * trips too: the gateway must tell the primary that it caches the key, and the primary must invalidate it.
 */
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

  /**
   * Counts a read by a command that ran on the primary. The gateway got only the command's reply, so it has
   * no value to cache. The count therefore stops one short of the threshold, and the next read that does
   * fetch the value can cache it.
   */
  noteWithoutRow(key: string): void {
    const slot = this.#claim(key);
    if (!this.#isDue(slot)) this.#reads[slot] = this.#reads[slot]! + 1;
  }

  /** Returns true if one more read makes the key worth caching, provided that the key has not changed. */
  isDue(key: string): boolean {
    const slot = this.#slotOf(key);
    return slot !== undefined && this.#isDue(slot);
  }

  /**
   * Call this when a key leaves the cache, through invalidation or eviction. If the key got no hit while it
   * was cached, it moves one step up in `READS_BEFORE_OFFER`, the number of reads that it needs to be cached
   * again. If it got at least `PAYING_HITS`, it returns to the minimum.
   */
  noteEnd(key: string, hits: number): void {
    const slot = this.#claim(key);
    if (hits >= PAYING_HITS) this.#wastedLeases[slot] = 0;
    if (hits === 0) {
      this.#wastedLeases[slot] = Math.min(this.#wastedLeases[slot]! + 1, READS_BEFORE_OFFER.length - 1);
    }
  }

  /**
   * Resets a key's read count after a write. Comparing versions does not detect every write: a lock key that
   * is created and deleted between two reads is missing both times, and so looks unchanged.
   */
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
   * Resets the read count of a changed key. If the old value was read so often that caching it would have
   * paid off, this also lowers the number of reads that the key needs to be cached. Without that, a few badly
   * timed writes could raise the number so high that the key is never cached again.
   */
  #noteWrite(slot: number): void {
    const wouldHavePaid = this.#reads[slot]! >= READS_BEFORE_OFFER[0] + PAYING_HITS;
    if (wouldHavePaid) this.#wastedLeases[slot] = Math.max(this.#wastedLeases[slot]! - 1, 0);
    this.#reads[slot] = 0;
  }

  /**
   * Returns the key's slot, allocating one if necessary. In a full bucket, a pseudo-random slot is replaced,
   * so that the same keys don't keep evicting each other.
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

  /** Returns the key's slot, or else a free slot in its bucket, or undefined if the bucket is full. */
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
 * Returns the first slot of a key's bucket. Among 50,000 keys, two may well share a 32-bit hash, so the key's
 * last characters are hashed again to put colliding keys in different buckets.
 */
function bucketOf(key: string, keyHash: number): number {
  return (scatter(mixText(keyHash, key.slice(-KEY_END_LENGTH))) * BUCKET_SLOTS) % SLOT_COUNT;
}
