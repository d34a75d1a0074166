/**
 * A 64-bit checksum of a set of index entries. It is the sum of their hashes, so their order does not matter.
 * It detects damage, but is not meant to resist forgery.
 */
import { FIELD_TYPE, type RecordReader } from './record-reader.ts';

export class EntryChecksum {
  /** Two halves of the current entry's hash, and two of the sum. A typed array keeps them off the heap. */
  readonly #state = new Int32Array(4);

  addInteger(value: number): void {
    this.#mix(FIELD_TYPE.integer);
    this.#mix(value | 0);
    this.#mix(Math.floor(value / 0x1_0000_0000) | 0);
  }

  addField({ types, integers, offsets, bytes }: RecordReader, field: number): void {
    if (types[field] === FIELD_TYPE.integer) {
      this.addInteger(integers[field]!);
      return;
    }
    let at = offsets[field]!;
    const end = offsets[field + 1]!;
    this.#mix(((end - at) << 4) | types[field]!);
    let first = this.#state[0]!;
    let second = this.#state[1]!;
    for (; at + 4 <= end; at += 4) {
      const word = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
      first = scrambled(first ^ word);
      second = scrambled((second + first) | 0);
    }
    this.#state[0] = first;
    this.#state[1] = second;
    for (; at < end; at += 1) this.#mix(bytes[at]!);
  }

  /** Ends the entry whose fields have been added. */
  endEntry(): void {
    const state = this.#state;
    // Two more rounds spread the last field over all bits.
    this.#mix(state[1]!);
    this.#mix(state[1]!);
    state[2]! += state[0]!;
    state[3]! += state[1]!;
    state[0] = 0;
    state[1] = 0;
  }

  equals(other: EntryChecksum): boolean {
    return this.#state.every((word, index) => word === other.#state[index]);
  }

  #mix(word: number): void {
    const state = this.#state;
    state[0] = scrambled(state[0]! ^ word);
    state[1] = scrambled((state[1]! + state[0]) | 0);
  }
}

/** Both steps can be undone, so no difference between two words is lost. */
function scrambled(word: number): number {
  const product = Math.imul(word, 0x9e3779b1 | 0);
  return product ^ (product >>> 15);
}
