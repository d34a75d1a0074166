/**
 * Tracks and fetches the data that a transaction group reads. The set grows whenever an evaluation asks for
 * something that is not loaded: keys, their values, collection pages, or the results of SCAN and KEYS.
 *
 * A script normally runs again after each fetch, which takes quadratic time if each value names the next key.
 * Such a script, or one that reads much, becomes a *long script*. It runs in a separate thread, where it can
 * pause for a fetch up to `#waitsMax` times. After that it continues without the missing keys, so that they
 * can be fetched together for a rerun. A run that misses `#unreadMax` keys is *cut short*.
 */
import { LIMITS, MIB } from '../../../base/limits.ts';
import type { CallOptions } from '../../../client/index.ts';
import { type Random, randomId } from '../../../env/random.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { COMMAND_LIMITS } from '../../evaluator/limits.ts';
import { isEval } from '../../evaluator/lua/script-cache.ts';
import { isOnlyRemoved } from '../../evaluator/run/bulk-script.ts';
import type { Fetch } from '../../evaluator/run/script-messages.ts';
import type { EvaluationOptions } from '../../evaluator/run/script-thread.ts';
import { WIDEST_BOUNDS } from '../../evaluator/view/bounds.ts';
import { sizeOfArgv } from '../../evaluator/resp/argv.ts';
import { type Bytes, ReplyError } from '../../evaluator/resp/reply.ts';
import type { Database, FetchedRows, ReadRequest } from '../store/database.ts';
import type { KeyScans } from '../store/key-scans.ts';
import type { PageCache } from '../store/page-cache.ts';
import { checkKeyCount, checkReadBytes } from '../store/request-limits.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import type { PendingTransaction } from './pending-transaction.ts';
import { PageReplaced, ReadPages } from './read-pages.ts';
import type { ListingRequest, ListingResult, Rows, StoredItem } from '../../evaluator/view/view.ts';

/** A script's values are prefetched only up to this many keys. With more, it may only be deleting them. */
const FEW_KEYS = 8;
/** A script becomes long after this many reruns for missing keys. */
const GROWTHS_MAX = 4;
/**
 * Likewise for missing pages. A single HSET should stay below it: it may need one rerun per level of the
 * tree, and one for a neighbouring page.
 */
const PAGE_MISSES_MAX = 6;
/** A script that reads more bytes of pages becomes long. */
const SHORT_SCRIPT_BYTES = MIB;
/** If more keys than this are only deleted, they are read separately, without their values. */
const FEW_REMOVALS = 64;
const FIRST_WAITS_MAX = 64;
/** The factor by which `#waitsMax` or `#unreadMax` grows when it proves too low. */
const RUN_GROWTH = 16;

export interface ReadSources {
  readonly random: Random;
  readonly scans: KeyScans;
  readonly pageCache: PageCache;
  /** See `GatewayOptions.scriptBatchKeys`. */
  readonly scriptBatchKeys?: number | undefined;
}

export class ReadSet {
  readonly pages: ReadPages;
  /** True if the last run was cut short, so the script may need keys that are not known yet. */
  isCutShort = false;
  readonly #transactions: readonly PendingTransaction[];
  readonly #database: Database;
  readonly #scans: KeyScans;
  readonly #options: CallOptions;
  readonly #noteProgress: () => void;
  #keys: Set<Bytes>;
  #removedKeys = new Set<Bytes>();
  /** The collections whose pages were replaced during the last evaluation. The next attempt rereads them. */
  readonly #replacedKeys = new Set<Bytes>();
  readonly #hasManyScripts: boolean;
  readonly #random: Random;
  readonly #scriptBatchKeys: number | undefined;
  #changedKeys: readonly Bytes[] = [];
  /** Whether reads wait for in-doubt writes. Once a script holds locks, that could deadlock. */
  #awaitsWrites = true;
  #bulkId: string | undefined;
  #exceedsBatch = false;
  #waitsMax = FIRST_WAITS_MAX;
  #unreadMax: number = LIMITS.readKeysMax;
  /**
   * The rows that a script has fetched on demand. Its thread may keep them, so they count as memory in use.
   */
  #kept = { count: 0, bytes: 0 };
  #needsValues: boolean;
  #growthCount = 0;
  #pageMissCount = 0;
  #rowBytes = 0;
  /** True if the last evaluation fetched rows on demand. */
  #hasFetched = false;
  readonly #listings = new Map<string, ListingResult>();
  #missingListings: Iterable<[string, ListingRequest]> = [];
  #listedBytes = 0;

  /** All transactions must have the same home database. */
  constructor(
    transactions: readonly PendingTransaction[],
    { scans, pageCache, random, scriptBatchKeys }: ReadSources,
    options: CallOptions,
    noteProgress: () => void,
  ) {
    this.#transactions = transactions;
    this.#noteProgress = noteProgress;
    this.#database = transactions[0]!.database;
    this.#scans = scans;
    this.#random = random;
    this.#scriptBatchKeys = scriptBatchKeys;
    this.#options = options;
    this.pages = new ReadPages(this.#database, pageCache, options);
    // Prefetch only for scripts and WATCH. For other transactions, a cheap dry run shows which keys they
    // read: a plain SET reads none.
    const foreseen = transactions.filter((pending) => pending.hasScript || pending.transaction.watched?.size);
    this.#keys = new Set(foreseen.flatMap((pending) => pending.keys));
    this.#hasManyScripts = foreseen.some(
      ({ transaction }) => transaction.commands.filter(isEval).length > GATEWAY_LIMITS.scriptsMax,
    );
    this.#needsValues =
      this.#hasManyScripts ||
      transactions.some(({ hasScript, keys }) => hasScript && keys.length > 0 && keys.length <= FEW_KEYS);
  }

  get isForLongScript(): boolean {
    if (!this.#transactions.some((pending) => pending.hasScript)) return false;
    const growsSlowly = this.#growthCount >= GROWTHS_MAX || this.#pageMissCount >= PAGE_MISSES_MAX;
    const readsMuch = this.pages.bytes > SHORT_SCRIPT_BYTES || this.#unreadMax > LIMITS.readKeysMax;
    return growsSlowly || readsMuch || this.#hasManyScripts || this.#scriptBatchKeys !== undefined;
  }

  /** True if a script has loaded so much data that its thread should release its memory afterwards. */
  get isLarge(): boolean {
    return this.#exceedsBatch || this.pages.bytes > LIMITS.valueBytesMax;
  }

  /** Only a lone, indivisible transaction may read and commit in several requests. Others are split. */
  get allowsParts(): boolean {
    return this.#transactions.length === 1 && this.#transactions[0]!.transaction.isDivisible !== true;
  }

  /** The most keys that the main thread may read. A script's thread reads any further ones. */
  get #keysMax(): number {
    if (!this.allowsParts) return LIMITS.readKeysMax;
    return this.#transactions[0]!.hasScript ? LIMITS.batchOperationsMax : GATEWAY_LIMITS.bulkKeysMax;
  }

  /**
   * Fetches the keys' current rows, and any missing results of SCAN or KEYS.
   * @throws SplitAndRetry if there is too much data.
   */
  async read(): Promise<FetchedRows> {
    for (const [name, request] of this.#missingListings) await this.#list(name, request);
    this.#pageMissCount = 0;
    this.#hasFetched = false;
    const keysMax = this.#keysMax;
    // The later a key is read, the less likely a conflict. So read first the keys that are only deleted.
    const removed =
      this.#removedKeys.size > 0 && (await this.#read(this.#removedKeys, { needsValues: false, keysMax }));
    // The commit of a write verifies its rows, so only a read needs a snapshot.
    const needsSnapshot = !this.#transactions[0]!.mayWrite;
    const kept = await this.#read(this.#keys, { needsValues: this.#needsValues, needsSnapshot, keysMax });
    const rows = {
      ...kept,
      listings: this.#listings,
      lacksValues: !this.#needsValues,
      unreadMax: this.#unreadMax,
    };
    if (removed === false) return rows;
    const items = new Map([...withoutValues(removed.items), ...rows.items]);
    return { ...rows, items, nowMs: Math.min(removed.nowMs, rows.nowMs), isSnapshot: false };
  }

  /** Returns whether the commands needed more than `read` had loaded, even if they fetched it on demand. */
  fallsShortOf({ isIncomplete }: Evaluation): boolean {
    return isIncomplete || this.#hasFetched;
  }

  /** Adds what the evaluation lacked to the next `read`. Returns true if the commands must run again. */
  growFor(evaluation: Evaluation): boolean {
    const { reads, needsValues, missingListings, bulk } = evaluation;
    const unread = [...reads.keys()].filter((key) => !this.#keys.has(key));
    const removed = new Set(unread.filter((key) => isOnlyRemoved(key, evaluation)));
    const hasManyRemovals = this.#removedKeys.size > 0 || removed.size > FEW_REMOVALS;
    const keyCount = this.#keys.size + this.#removedKeys.size;
    for (const key of unread) (hasManyRemovals && removed.has(key) ? this.#removedKeys : this.#keys).add(key);
    const hasGrown = this.#keys.size + this.#removedKeys.size > keyCount;
    // Rows fetched on demand are no snapshot, so they count as missing, unless a bulk commit verifies them.
    const hasMissed =
      hasGrown || missingListings.size > 0 || (bulk ? evaluation.isIncomplete : this.#hasFetched);
    const hasScript = this.#transactions.some((pending) => pending.hasScript);
    const hasManyKeys = bulk !== undefined || this.#keys.size > LIMITS.batchOperationsMax;
    if (hasScript && hasManyKeys) this.#forgetUnused(evaluation);
    if (hasScript) this.#adaptTo(evaluation);
    const unknownRoots = this.#replacedKeys.difference(this.#keys);
    for (const key of unknownRoots) this.#keys.add(key);
    this.#replacedKeys.clear();
    const lacksValues = needsValues && !this.#needsValues;
    this.#needsValues ||= needsValues;
    this.#missingListings = missingListings;
    if (hasMissed) this.#growthCount += 1;
    return hasMissed || lacksValues || unknownRoots.size > 0;
  }

  /** Call this when the primary has locked a script's keys. The next run rereads `changedKeys`. */
  noteLocked(changedKeys: readonly Bytes[]): void {
    this.#changedKeys = changedKeys;
    this.#awaitsWrites = false;
  }

  /**
   * Fetches the collection pages that an evaluation needed but did not have.
   * @throws the errors of `ReadPages.load`.
   */
  async fetchPages({ items }: Rows, { missingPages }: Evaluation): Promise<void> {
    this.#pageMissCount += 1;
    await Promise.all([...missingPages].map(([key, ids]) => this.pages.load(key, items.get(key)!, [...ids])));
    this.#hold(this.#rowBytes);
  }

  optionsForLongScript(): EvaluationOptions {
    this.#hasFetched = false;
    const options = { fetch: this.#fetch, waitsMax: this.#waitsMax };
    if (!this.allowsParts) return { ...options, bounds: { ...WIDEST_BOUNDS, keysMax: LIMITS.readKeysMax } };
    const bulk = {
      id: (this.#bulkId ??= randomId(this.#random)),
      batchKeysMax: this.#scriptBatchKeys ?? LIMITS.batchOperationsMax,
      changedKeys: this.#changedKeys,
    };
    this.#changedKeys = [];
    return { ...options, bulk, msMax: this.#exceedsBatch ? GATEWAY_LIMITS.bulkScriptMsMax : undefined };
  }

  /** The thread gets only the pages in memory. It reports the others, to be fetched together for a rerun. */
  optionsForWholeRead(): EvaluationOptions {
    const fetch: Fetch = async (miss) => ({
      pages: this.#pagesAtHand('pageIds' in miss ? miss.pageIds : []),
    });
    return { fetch, waitsMax: 0 };
  }

  readonly #fetch: Fetch = async (miss) => {
    if ('pageIds' in miss) {
      await this.pages.load(miss.key, miss.root, miss.pageIds).catch((error: unknown) => {
        if (!(error instanceof PageReplaced)) throw error;
        // Don't throw: that would discard this run's list of keys, which the rerun needs.
        this.#replacedKeys.add(miss.key);
      });
      this.#hold(this.#rowBytes);
      if (miss.pageIds.length >= COMMAND_LIMITS.partPages) this.#noteProgress();
      return { pages: this.#pagesAtHand(miss.pageIds) };
    }
    this.#hasFetched = true;
    if ('listing' in miss) {
      return { listing: await this.#list(miss.listing, JSON.parse(miss.listing) as ListingRequest) };
    }
    const { keys, needsValues } = miss;
    const request = { needsValues, keysMax: LIMITS.batchOperationsMax, skipsNearCache: keys.length > 1 };
    const { items } = await this.#readKeys(keys, request);
    const kept = this.#kept;
    kept.count += keys.length;
    for (const item of items.values()) kept.bytes += item?.value.length ?? 0;
    checkKeyCount(kept.count, 2 * COMMAND_LIMITS.keysMax);
    checkReadBytes(kept.bytes);
    this.#hold(this.#rowBytes);
    if (keys.length > 1) this.#noteProgress();
    return { items: needsValues ? items : withoutValues(items) };
  };

  /**
   * Raises the limits, to save reruns. A script that has paused, and then missed only a few keys, probably
   * follows a chain of keys, so it gets more pauses.
   */
  #adaptTo({ unreadCount, bulk }: Evaluation): void {
    this.#exceedsBatch ||= bulk !== undefined && bulk.keyCount > COMMAND_LIMITS.partKeys;
    this.isCutShort = unreadCount >= this.#unreadMax;
    if (this.isCutShort) this.#unreadMax *= RUN_GROWTH;
    else if (this.#hasFetched && unreadCount < this.#waitsMax) {
      this.#waitsMax = Math.min(RUN_GROWTH * this.#waitsMax, LIMITS.batchOperationsMax);
    }
  }

  #pagesAtHand(ids: readonly string[]): Map<string, Bytes | undefined> {
    return new Map(ids.map((id) => [id, this.pages.get(id)]));
  }

  #forgetUnused({ reads }: Evaluation): void {
    this.#keys = this.#keys
      .intersection(reads)
      .union(new Set(this.#transactions.flatMap((pending) => pending.keys)));
    this.#removedKeys = this.#removedKeys.intersection(reads).difference(this.#keys);
  }

  #read(keys: ReadonlySet<Bytes>, request: Omit<ReadRequest, 'keys'>): Promise<FetchedRows> {
    return this.#readKeys([...keys], { ...request, hold: this.#hold, noteProgress: this.#noteProgress });
  }

  async #readKeys(keys: readonly Bytes[], request: Omit<ReadRequest, 'keys'>): Promise<FetchedRows> {
    // Resolve in-doubt writes first, or a DEL could find nothing, and an earlier SET then create the key.
    if (this.#transactions[0]!.mayWrite && this.#awaitsWrites && keys.length > 0) {
      await this.#database.resolveInDoubt(keys, this.#options);
    }
    return this.#database.read({ ...request, keys }, this.#options);
  }

  async #list(name: string, request: ListingRequest): Promise<ListingResult> {
    const database = this.#database.sibling(request.databaseIndex);
    const { cluster, layout } = database;
    if (this.#transactions[0]!.mayWrite && this.#awaitsWrites) {
      await cluster.resolveInDoubt({ prefix: layout.prefix }, this.#options);
    }
    let result: ListingResult;
    try {
      result = await this.#scans.list(database, request, {
        read: (start) => start(this.#options),
        hold: this.#hold,
      });
      this.#listedBytes += sizeOfArgv(result.keys);
      this.#hold(0);
    } catch (error) {
      // An error such as an invalid SCAN cursor becomes the reply of that one command. An outage fails the
      // whole transaction.
      if (!(error instanceof ReplyError && cluster.reads.isAvailable)) throw error;
      result = { error: error.message };
    }
    this.#listings.set(name, result);
    return result;
  }

  readonly #hold = (rowBytes: number): void => {
    this.#rowBytes = rowBytes;
    const bytes = rowBytes + this.pages.bytes + this.#kept.bytes;
    const awaited = this.#transactions.filter((pending) => !pending.isAbandoned);
    const shareBytes = Math.ceil((bytes + this.#listedBytes) / awaited.length);
    for (const { caller } of awaited) caller.hold(shareBytes);
  };
}

function withoutValues(items: Rows['items']): Map<Bytes, StoredItem | undefined> {
  return new Map(items.entries().map(([key, item]) => [key, item && { ...item, lacksValue: true }]));
}
