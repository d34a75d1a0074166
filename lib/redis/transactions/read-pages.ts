/** The pages that a group of jobs has read. They stay at hand through all its attempts, whatever the cache drops. */
import { LIMITS } from '../../base/limits.ts';
import type { CallOptions } from '../../client/index.ts';
import { damageMessage, typeOf } from '../../evaluator/stored/stored-value.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Database } from '../store/database.ts';
import type { PageCache } from '../store/page-cache.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';
import type { StoredItem } from '../../evaluator/view/view.ts';

/** Says that another writer has replaced a page since its head was read, which is a conflict like any other. */
export class PageReplaced extends Error {}

export class ReadPages {
  readonly byId = new Map<string, Bytes>();
  bytes = 0;
  readonly #database: Database;
  readonly #cache: PageCache;
  readonly #options: CallOptions;

  constructor(database: Database, cache: PageCache, options: CallOptions) {
    this.#database = database;
    this.#cache = cache;
    this.#options = options;
  }

  /** Returns a page that needs no request. */
  get(id: string): Bytes | undefined {
    if (this.byId.has(id)) return this.byId.get(id);
    const value = this.#cache.get(id);
    if (value !== undefined) this.#keep(id, value);
    return value;
  }

  /**
   * Makes sure that these pages of a head are at hand.
   * @throws PageReplaced; SplitAndRetry if the pages are too many, or the collection is damaged.
   */
  async load(key: Bytes, head: StoredItem, ids: readonly string[]): Promise<void> {
    // A page can't be stale, so any node may send it. Only a node in step can tell that one is missing.
    for (const mayBeStale of [true, false]) {
      const lacking = ids.filter((id) => this.get(id) === undefined);
      await this.#database.readPages(key, { ids: lacking, mayBeStale }, this.#options, (id, value) => {
        this.#cache.add(id, value);
        this.#keep(id, value);
        checkPageBytes(this.bytes);
      });
      if (lacking.every((id) => this.byId.has(id))) return;
      // If the head is still the same, it has named the page all along.
      const request = { keys: [key], needsValues: false, keysMax: LIMITS.readKeysMax };
      const { items } = await this.#database.read(request, this.#options);
      if (items.get(key)?.position !== head.position) throw new PageReplaced();
    }
    throw new SplitAndRetry(damageMessage(key, typeOf(head.value)));
  }

  #keep(id: string, value: Bytes): void {
    if (!this.byId.has(id)) this.bytes += value.length;
    this.byId.set(id, value);
  }
}

function checkPageBytes(bytes: number): void {
  const { readPageBytesMax } = GATEWAY_LIMITS;
  if (bytes <= readPageBytesMax) return;
  throw new SplitAndRetry(
    `ERR nothing was written: the collections have more than ${readPageBytesMax} bytes`,
  );
}
