import type { Bytes } from '../../evaluator/resp/reply.ts';
import { BoundedCache } from '../../evaluator/stored/bounded-cache.ts';

/** An entry costs about this much memory on top of its page. */
const ENTRY_BYTES = 128;
/**
 * This many replaced pages stay cached, for readers that are still on the previous version of a collection.
 */
const REPLACED_PAGES_MAX = 256;

/**
 * An LRU cache of collection pages. A page's id is the hash of its content, so entries never become stale.
 */
export class PageCache {
  readonly #pages: BoundedCache<string, Bytes>;
  readonly #replacedIds: string[] = [];

  constructor(bytesMax: () => number) {
    this.#pages = new BoundedCache(bytesMax);
  }

  get(id: string): Bytes | undefined {
    return this.#pages.get(id);
  }

  add(id: string, value: Bytes): void {
    this.#pages.add(id, value, value.length + ENTRY_BYTES);
  }

  /** Queues the pages that a write has replaced for eviction, so that they don't fill the cache. */
  noteReplaced(ids: readonly string[]): void {
    this.#replacedIds.push(...ids);
    for (const id of this.#replacedIds.splice(0, this.#replacedIds.length - REPLACED_PAGES_MAX)) {
      this.#pages.delete(id);
    }
  }
}
