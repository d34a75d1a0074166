/**
 * The row cache's hash index, from a key's hash to the references of its entries. A reference is never 0.
 *
 * It has up to 256 shards with linear probing, and each grows and shrinks by itself. So a resize takes under a
 * millisecond with five million keys. A slot has two words: the hash, and the reference or 0.
 */
import { MIB } from '../../../base/limits.ts';

const HASH_BITS = 31;
const SHARD_BITS_MAX = 8;
const SLOT_WORDS = 2;
const SLOTS_MIN = 16;
/** Each shard doubles at a load of its own in this range. Otherwise all would double at once. */
const LOAD_MAX = [0.45, 0.6] as const;
const LOAD_MIN = 1 / 8;
/** Only keys that were chosen to collide come this far from their first slot. They stay out of the cache. */
const PROBES_MAX = 256;

export class CacheIndex {
  readonly #shards: Uint32Array[];
  readonly #counts: Uint32Array;
  readonly #shardShift: number;
  #sizeBytes: number;

  constructor(cacheBytes: number) {
    const shardBits = Math.min(Math.floor(Math.log2(Math.max(cacheBytes / MIB, 1))), SHARD_BITS_MAX);
    this.#shardShift = HASH_BITS - shardBits;
    this.#shards = Array.from({ length: 2 ** shardBits }, () => new Uint32Array(SLOTS_MIN * SLOT_WORDS));
    this.#counts = new Uint32Array(this.#shards.length);
    this.#sizeBytes = this.#shards.length * this.#shards[0]!.byteLength;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Returns a reference with this hash, after skipping that many others, or 0. */
  find(hash: number, skipCount: number): number {
    const slots = this.#shards[hash >>> this.#shardShift]!;
    const mask = slots.length - 1;
    for (let slot = firstSlot(hash, mask); slots[slot + 1] !== 0; slot = (slot + SLOT_WORDS) & mask) {
      if (slots[slot] === hash && skipCount-- === 0) return slots[slot + 1]!;
    }
    return 0;
  }

  /** Reads the first slot for this hash, without a branch that would have to wait for the memory. */
  touch(hash: number): number {
    const slots = this.#shards[hash >>> this.#shardShift]!;
    return slots[firstSlot(hash, slots.length - 1)]!;
  }

  /** True if so many keys collide with this one that it should not be added. */
  isCrowded(hash: number): boolean {
    const slots = this.#shards[hash >>> this.#shardShift]!;
    const mask = slots.length - 1;
    return ((slotOf(slots, hash, 0) - firstSlot(hash, mask)) & mask) > PROBES_MAX * SLOT_WORDS;
  }

  add(hash: number, reference: number): void {
    const shard = hash >>> this.#shardShift;
    const slots = this.#shards[shard]!;
    insert(slots, hash, reference);
    const loadMax = LOAD_MAX[0] + ((LOAD_MAX[1] - LOAD_MAX[0]) * shard) / this.#shards.length;
    this.#counts[shard]! += 1;
    if (this.#counts[shard]! * SLOT_WORDS > loadMax * slots.length) this.#resize(shard, 2 * slots.length);
  }

  replace(hash: number, reference: number, newReference: number): void {
    const slots = this.#shards[hash >>> this.#shardShift]!;
    slots[slotOf(slots, hash, reference) + 1] = newReference;
  }

  remove(hash: number, reference: number): void {
    const shard = hash >>> this.#shardShift;
    const slots = this.#shards[shard]!;
    const mask = slots.length - 1;
    let gap = slotOf(slots, hash, reference);
    // A search ends at a free slot, so each later slot whose search passes the gap moves into it.
    for (let slot = (gap + SLOT_WORDS) & mask; slots[slot + 1] !== 0; slot = (slot + SLOT_WORDS) & mask) {
      if (((slot - firstSlot(slots[slot]!, mask)) & mask) < ((slot - gap) & mask)) continue;
      slots[gap] = slots[slot]!;
      slots[gap + 1] = slots[slot + 1]!;
      gap = slot;
    }
    slots[gap + 1] = 0;
    this.#counts[shard]! -= 1;
    const slotCount = slots.length / SLOT_WORDS;
    if (slotCount > SLOTS_MIN && this.#counts[shard]! < LOAD_MIN * slotCount) {
      this.#resize(shard, slots.length / 2);
    }
  }

  #resize(shard: number, wordCount: number): void {
    const before = this.#shards[shard]!;
    const slots = new Uint32Array(wordCount);
    for (let slot = 0; slot < before.length; slot += SLOT_WORDS) {
      if (before[slot + 1] !== 0) insert(slots, before[slot]!, before[slot + 1]!);
    }
    this.#shards[shard] = slots;
    this.#sizeBytes += slots.byteLength - before.byteLength;
  }
}

function firstSlot(hash: number, mask: number): number {
  return (hash << 1) & mask;
}

function insert(slots: Uint32Array, hash: number, reference: number): void {
  const slot = slotOf(slots, hash, 0);
  slots[slot] = hash;
  slots[slot + 1] = reference;
}

/** The reference must be in the index, or be 0 for the first free slot. */
function slotOf(slots: Uint32Array, hash: number, reference: number): number {
  const mask = slots.length - 1;
  let slot = firstSlot(hash, mask);
  while (slots[slot + 1] !== reference) slot = (slot + SLOT_WORDS) & mask;
  return slot;
}
