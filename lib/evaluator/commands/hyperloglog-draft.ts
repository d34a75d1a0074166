import type { Bytes } from '../resp/reply.ts';
import type { Words } from '../resp/words.ts';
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

/** A raised register adds at most this much to the sparse encoding, when it splits a long run of zeros. */
const SPARSE_GROWTH_BYTES_MAX = 3;

/** A HyperLogLog that a transaction decodes once, and encodes only now and then. */
export class HyperLogLogDraft implements Draft {
  /** The value as it was read, or last encoded. */
  #value: Bytes;
  #isEncoded = true;
  #registers: Uint8Array | undefined;
  #count: bigint | undefined;
  /** How much the sparse encoding may still grow. This is unknown for a value that Redis may have written. */
  #spareBytes = -1;

  /** @throws ReplyError if the value is no HyperLogLog. */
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

  /** @throws ReplyError if the value is damaged. So do the methods. */
  get registers(): Uint8Array {
    return (this.#registers ??= decodeRegisters(this.#value));
  }

  count(): bigint {
    return (this.#count ??= estimateCount(this.registers));
  }

  /** Returns whether the value has to be saved. A new one always has to. */
  add(elements: Words, isNew: boolean): boolean {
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

  /** A value turns dense for good with the first command after which it is too large, so no such moment may be missed. */
  #noteChange(raisedCount: number, mustBeDense: boolean): void {
    this.#isEncoded = false;
    this.#count = undefined;
    this.#spareBytes -= SPARSE_GROWTH_BYTES_MAX * raisedCount;
    if (!this.isDense && (mustBeDense || this.#spareBytes < 0)) this.encode(mustBeDense);
  }
}
