import type { Bytes } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import type { Draft } from '../view/view.ts';
import {
  EMPTY_HYPERLOGLOG,
  SPARSE_BYTES_MAX,
  cachedCountOf,
  checkHeader,
  decodeRegisters,
  isDense,
  withRegisters,
} from './hyperloglog-format.ts';
import { addElement, estimateCount, raiseRegisters } from './hyperloglog-registers.ts';

/**
 * Increasing one register grows the sparse encoding by at most this many bytes, by splitting a long run of
 * zeros.
 */
const SPARSE_GROWTH_BYTES_MAX = 3;

/**
 * A decoded HyperLogLog. Consecutive commands update it in place, and it is re-encoded only when necessary.
 */
export class HyperLogLogDraft implements Draft {
  /** The encoded HyperLogLog. It lacks the latest changes while `#isEncoded` is false. */
  #value: Bytes;
  #isEncoded = true;
  #registers: Uint8Array | undefined;
  #count: bigint | undefined;
  /**
   * A lower bound of the bytes left until the value must become dense, which saves encoding it after every
   * PFADD. It starts at -1 to force a measurement: a value from Redis may be encoded differently here.
   */
  #spareBytes = -1;

  /** @throws ReplyError if the value is not a HyperLogLog. */
  constructor(value = EMPTY_HYPERLOGLOG) {
    checkHeader(value);
    this.#value = value;
    this.#count = cachedCountOf(value);
  }

  get length(): number {
    return this.#value.length;
  }

  get isDense(): boolean {
    return isDense(this.#value);
  }

  /** Decodes the registers on first use. @throws ReplyError if the value is corrupt. */
  get registers(): Uint8Array {
    return (this.#registers ??= decodeRegisters(this.#value));
  }

  count(): bigint {
    return (this.#count ??= estimateCount(this.registers));
  }

  /** Adds elements. Returns true if the key must be written, because a register changed or the key is new. */
  add(elements: Argv, isNew: boolean): boolean {
    const { registers } = this;
    const raisedCount = elements.filter((element) => addElement(registers, element)).length;
    if (raisedCount === 0 && !isNew) return false;
    this.#noteChange(raisedCount, false);
    return true;
  }

  merge(registers: Uint8Array, mustBeDense: boolean): void {
    this.#noteChange(raiseRegisters(this.registers, registers), mustBeDense);
  }

  encode(mustBeDense = this.isDense): Bytes {
    if (this.#isEncoded) return this.#value;
    this.#value = withRegisters(this.#value, this.registers, mustBeDense);
    this.#isEncoded = true;
    this.#spareBytes = SPARSE_BYTES_MAX - this.#value.length;
    return this.#value;
  }

  /** Like Redis, switches to the dense encoding as soon as the sparse one is too large. */
  #noteChange(raisedCount: number, mustBeDense: boolean): void {
    this.#isEncoded = false;
    this.#count = undefined;
    this.#spareBytes -= SPARSE_GROWTH_BYTES_MAX * raisedCount;
    if (!this.isDense && (mustBeDense || this.#spareBytes < 0)) this.encode(mustBeDense);
  }
}
