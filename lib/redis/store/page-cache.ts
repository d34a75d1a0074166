import { LruCache } from '../../base/lru-cache.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';

/** An entry costs about this much memory on top of its page. */
const ENTRY_BYTES = 128;
/** A reader that has just got the previous head still needs the pages that a write has replaced. */
const REPLACED_PAGES_MAX = 256;

/** Keeps the pages that were used last. A page's id is the hash of its content, so no entry is ever out of date. */
export class PageCache {
  readonly #pages: LruCache<string, Bytes>;
  readonly #replacedIds: string[] = [];

  constructor(bytesMax: () => number) {
    this.#pages = new LruCache(bytesMax);
  }

  get(id: string): Bytes | undefined {
    return this.#pages.get(id);
  }

  add(id: string, value: Bytes): void {
    this.#pages.set(id, value, value.length + ENTRY_BYTES);
  }

  /** Drops these pages soon, so that the writes of one collection do not push out the pages of others. */
  noteReplaced(ids: readonly string[]): void {
    this.#replacedIds.push(...ids);
    for (const id of this.#replacedIds.splice(0, this.#replacedIds.length - REPLACED_PAGES_MAX)) {
      this.#pages.delete(id);
    }
  }
}
