import { OperationCursor } from '../../protocol/operation-codec.ts';
import { hashOfKey, isSameKey } from '../table/key-hash.ts';

/**
 * Of each key in a payload its last put or delete: no other is seen after the transaction, so no other is
 * carried out. Keys are compared as bytes. A `Map` of their strings would be a fifth of all that a
 * transaction costs.
 */
export class LastWrites {
  /** Keys have places, in the order in which they first came. */
  count = 0;
  /** By place: where the operation begins, and how many come before it. */
  readonly offsets: Uint32Array;
  readonly indexes: Uint32Array;
  readonly #bytes: Buffer;
  readonly #other: OperationCursor;
  /** Pairs of a hash and 1 + a place; 0 = free. At least half of them stay free. */
  readonly #slots: Uint32Array;

  constructor(bytes: Buffer, operationCount: number) {
    this.#bytes = bytes;
    this.#other = new OperationCursor(bytes);
    this.offsets = new Uint32Array(operationCount);
    this.indexes = new Uint32Array(operationCount);
    this.#slots = new Uint32Array(4 * 2 ** Math.ceil(Math.log2(operationCount + 1)));
  }

  /** To be called in the order of the payload. */
  note({ start, keyStart, valueStart }: OperationCursor, index: number): void {
    const slots = this.#slots;
    const hash = hashOfKey(this.#bytes, keyStart, valueStart);
    let slot = (hash << 1) & (slots.length - 1);
    while (
      slots[slot + 1] !== 0 &&
      !(slots[slot] === hash && this.#hasKey(slots[slot + 1]! - 1, keyStart, valueStart))
    ) {
      slot = (slot + 2) & (slots.length - 1);
    }
    if (slots[slot + 1] === 0) {
      this.count += 1;
      slots[slot] = hash;
      slots[slot + 1] = this.count;
    }
    const place = slots[slot + 1]! - 1;
    this.offsets[place] = start;
    this.indexes[place] = index;
  }

  keyAt(place: number): string {
    this.#other.goTo(this.offsets[place]!);
    return this.#bytes.toString('utf8', this.#other.keyStart, this.#other.valueStart);
  }

  #hasKey(place: number, start: number, end: number): boolean {
    const other = this.#other;
    other.goTo(this.offsets[place]!);
    return (
      other.valueStart - other.keyStart === end - start &&
      isSameKey(this.#bytes, other.keyStart, this.#bytes, start, end)
    );
  }
}
