import type { CollectionType } from '../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import { type Index, decodeIndex } from './page-refs.ts';
import type { Decoder } from './member-map.ts';
import { type Members, decodeMembers, typeOf } from './stored-value.ts';

/** A decoded value, each of its members and each entry of an index cost about this much on top of their text. */
const OVERHEAD_BYTES = 200;
/** One value takes at most this share of the memory. */
const VALUE_SHARE_MAX = 1 / 8;

/**
 * Remembers decoded leaves and indexes by their stored form, so no entry is ever out of date. All callers get the
 * same members, so only commands that change nothing may use this decoder. A cache that is full starts over.
 */
export class DecodeCache implements Decoder {
  readonly #leaves = new Map<Bytes, Members>();
  readonly #indexes = new Map<Bytes, Index>();
  readonly #bytesMax: () => number;
  #bytes = 0;

  constructor(bytesMax: () => number) {
    this.#bytesMax = bytesMax;
  }

  decodeMembers(type: CollectionType, stored: Bytes): Members {
    // A damaged index may name a leaf of another type.
    const known = typeOf(stored) === type ? this.#leaves.get(stored) : undefined;
    if (known !== undefined) return known;
    const members = decodeMembers(type, stored);
    if (this.#makeRoom(stored, members.size)) this.#leaves.set(stored, members);
    return members;
  }

  decodeIndex(stored: Bytes): Index {
    const known = this.#indexes.get(stored);
    if (known !== undefined) return known;
    const index = decodeIndex(stored);
    if (this.#makeRoom(stored, index.refs.length)) this.#indexes.set(stored, index);
    return index;
  }

  /** Returns false if the value is too large to keep. */
  #makeRoom(stored: Bytes, itemCount: number): boolean {
    const bytes = 2 * stored.length + (1 + itemCount) * OVERHEAD_BYTES;
    const bytesMax = this.#bytesMax();
    if (bytes > VALUE_SHARE_MAX * bytesMax) return false;
    if (this.#bytes + bytes > bytesMax) {
      this.#leaves.clear();
      this.#indexes.clear();
      this.#bytes = 0;
    }
    this.#bytes += bytes;
    return true;
  }
}
