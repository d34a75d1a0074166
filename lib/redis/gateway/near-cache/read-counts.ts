import { mixText, scatter } from '../../../base/text-hash.ts';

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
   * Counts a read that ran on the primary, and so gave the gateway no value to cache. The gateway caches a
   * key when its read count reaches a threshold. This method stops one short of it, so that the read that
   * reaches the threshold is one that has fetched the value.
   */
  noteWithoutRow(key: string): void {
    const slot = this.#claim(key);
    if (!this.#isDue(slot)) this.#reads[slot] = this.#reads[slot]! + 1;
  }

  /**
   * The gateway caches a key after a certain number of reads with no write in between. Returns true if this
   * key needs only one more read.
   */
  isDue(key: string): boolean {
    const slot = this.#slotOf(key);
    return slot !== undefined && this.#isDue(slot);
  }

  /**
   * Call this when a key is invalidated or evicted from the cache. It adjusts how often the key must be read
   * before the gateway caches it again:
   * - With no hits, caching the key was wasted. The threshold moves to the next value in
   *   `READS_BEFORE_OFFER`, for example from 12 reads to 48.
   * - With at least `PAYING_HITS` hits, caching paid off. The threshold drops to the minimum.
   */
  noteEnd(key: string, hits: number): void {
    const slot = this.#claim(key);
    if (hits >= PAYING_HITS) this.#wastedLeases[slot] = 0;
    if (hits === 0) {
      this.#wastedLeases[slot] = Math.min(this.#wastedLeases[slot]! + 1, READS_BEFORE_OFFER.length - 1);
    }
  }

  /**
   * Call this when a key is written. It restarts the count of how often the key was read without changing.
   *
   * Reads alone can't detect every write. In the sequence GET, SET, DEL, GET on a new key, both GETs find
   * nothing, so the key seems unchanged.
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
   * Resets a key's read count, because its value has changed.
   *
   * If the old value was read so often that caching it would have paid off, this also lowers the number of
   * reads that the key needs to get cached. That number rises when the key leaves the cache without a hit. If
   * it never fell, a few badly timed writes could keep a popular key out of the cache forever.
   */
  #noteWrite(slot: number): void {
    const wouldHavePaid = this.#reads[slot]! >= READS_BEFORE_OFFER[0] + PAYING_HITS;
    if (wouldHavePaid) this.#wastedLeases[slot] = Math.max(this.#wastedLeases[slot]! - 1, 0);
    this.#reads[slot] = 0;
  }

  /**
   * Returns the hash table slot that counts this key's reads, and assigns one if the key has none. If the
   * key's bucket is full, the key takes over another key's slot. That slot is chosen pseudo-randomly: with a
   * fixed choice, two hot keys could keep resetting each other's counts.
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

  /**
   * Searches the hash bucket that begins at index `start` for a key's counters, and returns their index. If
   * the key is not there, returns an unused index in the bucket, or undefined if the bucket is full.
   */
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
 * Returns the index at which a key's bucket starts in the table of read counts.
 *
 * Within a bucket, a key is identified only by its 32-bit hash. Among 50,000 keys, two may well have the same
 * hash. Mixing in the key's last characters usually puts those two in different buckets, so that their reads
 * are counted separately.
 */
function bucketOf(key: string, keyHash: number): number {
  return (scatter(mixText(keyHash, key.slice(-KEY_END_LENGTH))) * BUCKET_SLOTS) % SLOT_COUNT;
}
