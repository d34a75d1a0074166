/** Fetches a transaction group's collection pages, and keeps them for retries: the cache may evict them. */
import { LIMITS } from '../../../base/limits.ts';
import type { CallOptions } from '../../../client/index.ts';
import { damageMessage, typeOf } from '../../evaluator/stored/stored-value.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Database } from '../store/database.ts';
import type { PageCache } from '../store/page-cache.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';
import type { StoredItem } from '../../evaluator/view/view.ts';

/** A conflict: another writer has replaced a page since its collection's root was read. */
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

  /** Returns a page if it is already loaded or cached. Never sends a request. */
  get(id: string): Bytes | undefined {
    if (this.byId.has(id)) return this.byId.get(id);
    const value = this.#cache.get(id);
    if (value !== undefined) this.#keep(id, value);
    return value;
  }

  /**
   * Loads those of the pages that are not in memory.
   * @throws PageReplaced; SplitAndRetry if the pages are too large in total, or the collection is damaged.
   */
  async load(key: Bytes, root: StoredItem, ids: readonly string[]): Promise<void> {
    // Pages are immutable, so any node will do. But a lagging one may lack a new page, so then ask an
    // up-to-date one.
    for (const mayBeStale of [true, false]) {
      const lacking = ids.filter((id) => this.get(id) === undefined);
      await this.#database.readPages(key, { ids: lacking, mayBeStale }, this.#options, (id, value) => {
        this.#cache.add(id, value);
        this.#keep(id, value);
        checkPageBytes(this.bytes);
      });
      if (lacking.every((id) => this.byId.has(id))) return;
      // A write that replaces a page also changes the root, which tells a conflict from damage.
      const request = { keys: [key], needsValues: false, keysMax: LIMITS.readKeysMax };
      const { items } = await this.#database.read(request, this.#options);
      if (items.get(key)?.position !== root.position) throw new PageReplaced();
    }
    throw new SplitAndRetry(damageMessage(key, typeOf(root.value)));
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
