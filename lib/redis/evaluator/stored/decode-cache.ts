import type { CollectionType } from '../../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import { type Index, decodeIndex } from './page-refs.ts';
import type { Decoder } from './member-map.ts';
import { type Members, decodeMembers, typeOf } from './stored-value.ts';
import { BoundedCache } from './bounded-cache.ts';

/** The estimated memory overhead of a decoded value, and of each member or index entry in it. */
const OVERHEAD_BYTES = 200;
/** A value is not cached if it would take more than this fraction of the cache. */
const VALUE_SHARE_MAX = 1 / 8;

/**
 * Caches decoded pages of collections. The cache key is the encoded value, so entries never become stale. All
 * callers share the decoded objects, so only read-only commands may use this decoder.
 */
export class DecodeCache implements Decoder {
  readonly #decoded: BoundedCache<Bytes, Members | Index>;
  readonly #bytesMax: () => number;

  constructor(bytesMax: () => number) {
    this.#decoded = new BoundedCache(bytesMax);
    this.#bytesMax = bytesMax;
  }

  decodeMembers(type: CollectionType, stored: Bytes): Members {
    const known = this.#decoded.get(stored);
    // Check the cached page's type, because a corrupt index may refer to the wrong kind of page.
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
    if (bytes <= VALUE_SHARE_MAX * this.#bytesMax()) this.#decoded.add(stored, decoded, bytes);
  }
}
