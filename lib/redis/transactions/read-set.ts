/** What a group of jobs has to read. Each evaluation may show that it needs more: keys, their values, pages or listings. */
import { LIMITS, MIB } from '../../base/limits.ts';
import type { CallOptions } from '../../client/index.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Fetch } from '../../evaluator/run/script-messages.ts';
import { sizeOfWords } from '../../evaluator/resp/words.ts';
import { type Bytes, ReplyError } from '../../evaluator/resp/reply.ts';
import { isOnlyRemoved } from '../store/commit-plan.ts';
import type { Database, FetchedRows, ReadRequest } from '../store/database.ts';
import type { KeyScans } from '../store/key-scans.ts';
import type { PageCache } from '../store/page-cache.ts';
import { checkKeyCount, checkReadBytes } from '../store/request-limits.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import type { Job } from './job.ts';
import { ReadPages } from './read-pages.ts';
import type { ListingRequest, ListingResult, Rows, StoredItem } from '../../evaluator/view/view.ts';

/** A script with at most this many keys probably looks at their values. One with more may only delete them. */
const FEW_KEYS = 8;
/** A script that has missed something in this many attempts probably learns of one key from each row that it reads. */
const GROWTHS_MAX = 4;
/** A point read misses one page for each level of a collection, and a write may also need a neighbour. */
const PAGE_MISSES_MAX = 6;
/** A script that reads more than this would hold up the others. */
const SHORT_SCRIPT_BYTES = MIB;
/** More keys than this, which are only deleted, are read without their values even if other keys need theirs. */
const FEW_REMOVALS = 64;

export interface ReadSources {
  readonly scans: KeyScans;
  readonly pageCache: PageCache;
}

export class ReadSet {
  readonly pages: ReadPages;
  readonly #jobs: readonly Job[];
  readonly #database: Database;
  readonly #scans: KeyScans;
  readonly #options: CallOptions;
  readonly #keys: Set<Bytes>;
  readonly #removedKeys = new Set<Bytes>();
  #needsValues: boolean;
  #growthCount = 0;
  #pageMissCount = 0;
  #rowBytes = 0;
  /** True if the latest evaluation has fetched rows by itself. Those are of different moments, so it is void. */
  #hasFetched = false;
  readonly #listings = new Map<string, ListingResult>();
  #missingListings: Iterable<[string, ListingRequest]> = [];
  #listedKeys: readonly Bytes[] = [];

  /** All jobs have to use one database. */
  constructor(jobs: readonly Job[], { scans, pageCache }: ReadSources, options: CallOptions) {
    this.#jobs = jobs;
    this.#database = jobs[0]!.database;
    this.#scans = scans;
    this.#options = options;
    this.pages = new ReadPages(this.#database, pageCache, options);
    // Without a script, a first run on no rows is cheap. It shows which keys are read, and not only written.
    const foreseen = jobs.filter((job) => job.hasScript || job.transaction.watched?.size);
    this.#keys = new Set(foreseen.flatMap((job) => job.keys));
    this.#needsValues = jobs.some(
      ({ hasScript, keys }) => hasScript && keys.length > 0 && keys.length <= FEW_KEYS,
    );
  }

  /** True if a script reads much, or if further attempts on missing rows would take quadratic time. */
  get isForLongScript(): boolean {
    const growsSlowly = this.#growthCount >= GROWTHS_MAX || this.#pageMissCount >= PAGE_MISSES_MAX;
    return (
      growsSlowly || this.pages.bytes > SHORT_SCRIPT_BYTES || this.#removedKeys.size > LIMITS.readKeysMax
    );
  }

  /** True if a lone command, such as SUNION, reads more keys than a batch could confirm. Its rows are of several moments. */
  get isBulkRead(): boolean {
    if (this.#keys.size <= LIMITS.batchOperationsMax || this.#jobs.length > 1) return false;
    const { mayWrite, hasScript, transaction } = this.#jobs[0]!;
    const isLone = transaction.commands.length === 1 && transaction.watched === undefined;
    return isLone && !mayWrite && !hasScript && transaction.isDivisible !== true;
  }

  /** Reads all rows anew, and reads each listing once. @throws SplitAndRetry. */
  async read(): Promise<FetchedRows> {
    const { transaction, hasScript } = this.#jobs[0]!;
    for (const [name, request] of this.#missingListings) await this.#list(name, request);
    this.#pageMissCount = 0;
    this.#hasFetched = false;
    const allowsParts = this.#jobs.length === 1 && transaction.isDivisible !== true;
    const keysMax = allowsParts ? LIMITS.batchOperationsMax : LIMITS.readKeysMax;
    const removedKeysMax = allowsParts && hasScript ? GATEWAY_LIMITS.bulkKeysMax : keysMax;
    // The other keys come last, so that they have the least time to change.
    const removed =
      this.#removedKeys.size > 0 &&
      (await this.#read(this.#removedKeys, { needsValues: false, keysMax: removedKeysMax }));
    const kept = await this.#read(this.#keys, {
      needsValues: this.#needsValues,
      keysMax: this.isBulkRead ? GATEWAY_LIMITS.bulkKeysMax : keysMax,
    });
    const rows = { ...kept, listings: this.#listings, lacksValues: !this.#needsValues };
    if (removed === false) return rows;
    const items = new Map([...removed.items, ...rows.items]);
    return { ...rows, items, nowMs: Math.min(removed.nowMs, rows.nowMs), isSnapshot: false };
  }

  /** Returns true if the latest evaluation has needed more than the rows and listings that were read. */
  fallsShortOf({ isVoid }: Evaluation): boolean {
    return isVoid || this.#hasFetched;
  }

  /** Adds the rows and listings that an evaluation has asked for. Returns true if it has missed one, and so is void. */
  growFor(evaluation: Evaluation): boolean {
    const { reads, needsValues, missingListings } = evaluation;
    const unread = [...reads.keys()].filter((key) => !this.#keys.has(key));
    const removed = new Set(unread.filter((key) => isOnlyRemoved(key, evaluation)));
    const hasManyRemovals = this.#removedKeys.size > 0 || removed.size > FEW_REMOVALS;
    const keyCount = this.#keys.size + this.#removedKeys.size;
    for (const key of unread) (hasManyRemovals && removed.has(key) ? this.#removedKeys : this.#keys).add(key);
    const hasGrown = this.#keys.size + this.#removedKeys.size > keyCount;
    const hasMissed = hasGrown || missingListings.size > 0 || this.#hasFetched;
    const lacksValues = needsValues && !this.#needsValues;
    this.#needsValues ||= needsValues;
    this.#missingListings = missingListings;
    if (hasMissed) this.#growthCount += 1;
    return hasMissed || lacksValues;
  }

  /** Fetches the pages that an evaluation of these rows has missed. @throws the errors of `ReadPages.load`. */
  async fetchPages({ items }: Rows, { missingPages }: Evaluation): Promise<void> {
    this.#pageMissCount += 1;
    await Promise.all([...missingPages].map(([key, ids]) => this.pages.load(key, items.get(key)!, [...ids])));
    this.#hold(this.#rowBytes);
  }

  /** Returns the function through which one evaluation gets the rows and listings that it misses. */
  fetcher(rows: Rows): Fetch {
    const fetched = new Map<Bytes, StoredItem | undefined>();
    this.#hasFetched = false;
    let aheadCount = 0;
    let bytes = 0;
    return async (miss) => {
      if ('pageIds' in miss) {
        await this.pages.load(miss.key, (fetched.get(miss.key) ?? rows.items.get(miss.key))!, miss.pageIds);
        this.#hold(this.#rowBytes);
        return { pages: new Map(miss.pageIds.map((id) => [id, this.pages.byId.get(id)!])) };
      }
      this.#hasFetched = true;
      if ('listing' in miss) {
        return { listing: await this.#list(miss.listing, JSON.parse(miss.listing) as ListingRequest) };
      }
      // A script that has listed keys probably goes through all of them.
      const ahead = this.#listedKeys.slice(aheadCount, aheadCount + LIMITS.readKeysMax - 1);
      aheadCount += ahead.length;
      const keys = [...new Set([miss.key, ...ahead])].filter(
        (key) => !rows.items.has(key) && !fetched.has(key),
      );
      checkKeyCount(fetched.size - aheadCount, LIMITS.batchOperationsMax);
      const request = { keys, needsValues: this.#needsValues, keysMax: LIMITS.batchOperationsMax };
      const { items } = await this.#database.read(request, this.#options);
      items.forEach((item, key) => fetched.set(key, item));
      for (const item of items.values()) bytes += item?.value.length ?? 0;
      checkReadBytes(bytes);
      this.#hold(bytes);
      return { items };
    };
  }

  async #read(keySet: ReadonlySet<Bytes>, request: Omit<ReadRequest, 'keys'>): Promise<FetchedRows> {
    const keys = [...keySet];
    // A DEL that finds no key writes nothing. A SET that was given up earlier must not land after it.
    if (this.#jobs[0]!.mayWrite && keys.length > 0) await this.#database.settle(keys, this.#options);
    return this.#database.read({ ...request, keys, hold: this.#hold }, this.#options);
  }

  async #list(name: string, request: ListingRequest): Promise<ListingResult> {
    const { cluster, layout } = this.#database;
    if (this.#jobs[0]!.mayWrite) await cluster.settle({ prefix: layout.prefix }, this.#options);
    let result: ListingResult;
    try {
      result = await this.#scans.list(this.#database, request, {
        read: (start) => start(this.#options),
        hold: this.#hold,
      });
      this.#listedKeys = this.#listedKeys.concat(result.keys);
      this.#hold(0);
    } catch (error) {
      // A wrong cursor is the error of one command. An outage fails the whole transaction.
      if (!(error instanceof ReplyError && cluster.reads.isAvailable)) throw error;
      result = { error: error.message };
    }
    this.#listings.set(name, result);
    return result;
  }

  readonly #hold = (rowBytes: number): void => {
    this.#rowBytes = rowBytes;
    const bytes = rowBytes + this.pages.bytes;
    const awaited = this.#jobs.filter((job) => !job.isAbandoned);
    const shareBytes = Math.ceil((bytes + sizeOfWords(this.#listedKeys)) / awaited.length);
    for (const { caller } of awaited) caller.hold(shareBytes);
  };
}
