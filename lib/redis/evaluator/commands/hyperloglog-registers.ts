/**
 * The HyperLogLog algorithm. Some bits of an element's hash select a register. The register keeps the highest
 * *rank* that it has seen: the position of the lowest set bit in the rest of the hash. The hash function and
 * the estimator must match those of Redis.
 */
import type { Bytes } from '../resp/reply.ts';
import { REGISTER_COUNT } from './hyperloglog-format.ts';

const INDEX_BITS = 14;
const RANK_BITS = 64 - INDEX_BITS;
const HASH_SEED = 0xadc83b19n;
const HASH_FACTOR = 0xc6a4a7935bd1e995n;
const COUNT_MAX = 2n ** 63n - 1n;

/** Returns true if a register has changed. */
export function addElement(registers: Uint8Array, element: Bytes): boolean {
  const hash = murmurHash64A(element);
  const index = Number(BigInt.asUintN(INDEX_BITS, hash));
  let rank = 1;
  for (let rest = Number(hash >> BigInt(INDEX_BITS)); rank <= RANK_BITS && rest % 2 === 0; rest /= 2) {
    rank += 1;
  }
  if (rank <= registers[index]!) return false;
  registers[index] = rank;
  return true;
}

/** Merges `other` into `registers` by keeping the maximum of each register. Returns how many have changed. */
export function raiseRegisters(registers: Uint8Array, other: Uint8Array): number {
  let raisedCount = 0;
  for (let index = 0; index < REGISTER_COUNT; index += 1) {
    if (other[index]! <= registers[index]!) continue;
    registers[index] = other[index]!;
    raisedCount += 1;
  }
  return raisedCount;
}

/**
 * This is the improved estimator of Otmar Ertl's "New cardinality estimation algorithms for HyperLogLog
 * sketches".
 */
export function estimateCount(registers: Uint8Array): bigint {
  const countsByRank = new Uint16Array(64);
  for (let index = 0; index < REGISTER_COUNT; index += 1) countsByRank[registers[index]!]! += 1;
  let sum = REGISTER_COUNT * tau(1 - countsByRank[RANK_BITS + 1]! / REGISTER_COUNT);
  for (let rank = RANK_BITS; rank >= 1; rank -= 1) sum = (sum + countsByRank[rank]!) / 2;
  sum += REGISTER_COUNT * sigma(countsByRank[0]! / REGISTER_COUNT);
  const estimate = Math.round(((Math.LOG2E / 2) * REGISTER_COUNT ** 2) / sum);
  return estimate < COUNT_MAX ? BigInt(estimate) : COUNT_MAX;
}

/** Corrects for empty registers, whose share is x: σ(x) = x + Σ x^(2^k) · 2^(k−1), for k ≥ 1. */
function sigma(share: number): number {
  if (share === 1) return Infinity;
  let sum = share;
  for (let power = share * share, weight = 1; power > 0; power *= power, weight *= 2) sum += power * weight;
  return sum;
}

/**
 * Corrects for saturated registers, whose share is 1 − x:
 * τ(x) = (1 − x − Σ (1 − x^(2^−k))² · 2^−k) / 3, for k ≥ 1.
 */
function tau(share: number): number {
  if (share === 0) return 0;
  let sum = 1 - share;
  for (let root = Math.sqrt(share), k = 1; k <= 64; root = Math.sqrt(root), k += 1) {
    sum -= (1 - root) ** 2 / 2 ** k;
  }
  return sum / 3;
}

function murmurHash64A(element: Bytes): bigint {
  const wordCount = Math.floor(element.length / 8);
  // Pad with zeros, so that the last bytes can be read as a full 64-bit word.
  const bytes = Buffer.from(element + '\0'.repeat(8), 'latin1');
  const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  let hash = HASH_SEED ^ multiply(BigInt(element.length));
  for (let index = 0; index < wordCount; index += 1) {
    hash = multiply(hash ^ multiply(fold(multiply(words.getBigUint64(8 * index, true)))));
  }
  if (element.length % 8 > 0) hash = multiply(hash ^ words.getBigUint64(8 * wordCount, true));
  return fold(multiply(fold(hash)));
}

function multiply(word: bigint): bigint {
  return BigInt.asUintN(64, word * HASH_FACTOR);
}

function fold(word: bigint): bigint {
  return word ^ (word >> 47n);
}
