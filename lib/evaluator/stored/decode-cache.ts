import { LruCache } from '../../base/lru-cache.ts';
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
 * same members, so only commands that change nothing may use this decoder.
 */
export class DecodeCache implements Decoder {
  readonly #decoded: LruCache<Bytes, Members | Index>;
  readonly #bytesMax: () => number;

  constructor(bytesMax: () => number) {
    this.#decoded = new LruCache(bytesMax);
    this.#bytesMax = bytesMax;
  }

  decodeMembers(type: CollectionType, stored: Bytes): Members {
    const known = this.#decoded.get(stored);
    // A damaged index may name a page of another kind.
    if (known instanceof Map && typeOf(stored) === type) return known;
    const members = decodeMembers(type, stored);
    this.#keep(stored, members, members.size);
    return members;
  }

  decodeIndex(stored: Bytes): Index {
    const known = this.#decoded.get(stored);
    if (known !== undefined && 'refs' in known) return known;
    const index = decodeIndex(stored);
    this.#keep(stored, index, index.refs.length);
    return index;
  }

  #keep(stored: Bytes, decoded: Members | Index, itemCount: number): void {
    const bytes = 2 * stored.length + (1 + itemCount) * OVERHEAD_BYTES;
    if (bytes <= VALUE_SHARE_MAX * this.#bytesMax()) this.#decoded.set(stored, decoded, bytes);
  }
}
