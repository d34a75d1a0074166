import { OperationCursor } from '../../../protocol/operation-codec.ts';
import { hashOfKey, isSameKey } from '../../table/key-hash.ts';
import { sortRanges } from '../../../base/sort-ranges.ts';

/**
 * Finds the last put or delete of each key in a transaction's payload. The writer can skip the key's earlier
 * operations, since they would be overwritten anyway.
 *
 * Keys are compared as bytes, for speed. A transaction would spend a fifth of its time on a `Map` of strings.
 */
export class LastWrites {
  /** The number of distinct keys. */
  count = 0;
  /** For each distinct key (an `entry`), its last operation's byte offset and number within the payload. */
  readonly offsets: Uint32Array;
  readonly indexes: Uint32Array;
  readonly #bytes: Buffer;
  readonly #other: OperationCursor;
  /**
   * A hash table, at most half full. A slot holds the key's hash, and then 1 + its entry, or 0 if it is free.
   */
  readonly #slots: Uint32Array;

  constructor(bytes: Buffer, operationCount: number) {
    this.#bytes = bytes;
    this.#other = new OperationCursor(bytes);
    this.offsets = new Uint32Array(operationCount);
    this.indexes = new Uint32Array(operationCount);
    this.#slots = new Uint32Array(4 * 2 ** Math.ceil(Math.log2(operationCount + 1)));
  }

  /** Call this in payload order. */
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
    const entry = slots[slot + 1]! - 1;
    this.offsets[entry] = start;
    this.indexes[entry] = index;
  }

  /** Sorts the entries by their keys' bytes. Do not call `note` afterwards. */
  sortByKey(): void {
    const starts = new Uint32Array(this.count);
    const ends = new Uint32Array(this.count);
    for (let entry = 0; entry < this.count; entry += 1) {
      this.#other.goTo(this.offsets[entry]!);
      starts[entry] = this.#other.keyStart;
      ends[entry] = this.#other.valueStart;
    }
    const order = sortRanges(this.#bytes, starts, ends);
    for (const column of [this.offsets, this.indexes]) column.set(order.map((entry) => column[entry]!));
  }

  keyAt(entry: number): string {
    this.#other.goTo(this.offsets[entry]!);
    return this.#bytes.toString('utf8', this.#other.keyStart, this.#other.valueStart);
  }

  #hasKey(entry: number, start: number, end: number): boolean {
    const other = this.#other;
    other.goTo(this.offsets[entry]!);
    return (
      other.valueStart - other.keyStart === end - start &&
      isSameKey(this.#bytes, other.keyStart, this.#bytes, start, end)
    );
  }
}
