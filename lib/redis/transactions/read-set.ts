/**
 * Tracks and fetches the data that a transaction group reads. The set grows whenever an evaluation asks for
 * something that is not loaded: keys, their values, collection pages, or the results of SCAN and KEYS.
 */
import { LIMITS, MIB } from '../../base/limits.ts';
import type { CallOptions } from '../../client/index.ts';
import { type Random, randomId } from '../../env/random.ts';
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

/**
 * Values are fetched up front for a script with at most this many keys. A script with more keys might just
 * delete them, so their values are fetched only if it asks for them.
 */
const FEW_KEYS = 8;
/**
 * A script is rerun after the gateway has loaded the rows that it lacked. If that happens this many times,
 * the script probably follows a chain in which each row names the next key. The script then moves to the
 * thread for long scripts, which fetches missing rows while the script runs.
 */
const GROWTHS_MAX = 4;
/**
 * A script moves to the thread for long scripts once it has been rerun this many times to load missing pages
 * of large collections. The limit leaves room for one ordinary access, which needs a rerun for each level of
 * the collection's page tree, and for a write possibly another for a neighbouring page.
 */
const PAGE_MISSES_MAX = 6;
/**
 * A script that reads more page data than this moves to the thread for long scripts, so that it does not
 * delay short scripts.
 */
const SHORT_SCRIPT_BYTES = MIB;
/**
 * If more than this many keys are only deleted, they are read in a separate request, without their values, to
 * avoid transferring data that no command needs.
 */
const FEW_REMOVALS = 64;
/**
 * In its first run, a long script may pause this many times while the gateway fetches a row for it. After
 * that, the script continues without the missing rows. The gateway then fetches them all at once and reruns
 * the script, which saves round trips.
 */
const FIRST_WAITS_MAX = 64;
/**
 * A script is run again until all rows that it needs are loaded. The limits on how many rows one run may
 * fetch or report as missing grow by this factor, so that few runs are needed.
 */
const RUN_GROWTH = 16;

export interface ReadSources {
  readonly random: Random;
  readonly scans: KeyScans;
  readonly pageCache: PageCache;
  /**
   * Overrides how many keys a script may commit in one request. Tests set a tiny limit, so that ordinary
   * scripts exercise the multi-request commit.
   */
  readonly scriptBatchKeys?: number | undefined;
}

export class ReadSet {
  readonly pages: ReadPages;
  /**
   * True if the script's last run was stopped because it had asked for too many keys that were not loaded.
   * The script may then need further keys that are not known yet.
   */
  isCutShort = false;
  readonly #transactions: readonly PendingTransaction[];
  readonly #database: Database;
  readonly #scans: KeyScans;
  readonly #options: CallOptions;
  readonly #noteProgress: () => void;
  #keys: Set<Bytes>;
  #removedKeys = new Set<Bytes>();
  /** The keys whose pages another writer has replaced during the latest run. */
  readonly #replacedKeys = new Set<Bytes>();
  readonly #hasManyScripts: boolean;
  readonly #random: Random;
  readonly #scriptBatchKeys: number | undefined;
  #changedKeys: readonly Bytes[] = [];
  /**
   * Whether a read first waits for this gateway's unfinished writes to the same keys. False once a script has
   * locked its keys on the primary: those writes may be blocked by the locks, so waiting could deadlock.
   */
  #awaitsWrites = true;
  #bulkId: string | undefined;
  #exceedsBatch = false;
  #waitsMax = FIRST_WAITS_MAX;
  #unreadMax: number = LIMITS.readKeysMax;
  /**
   * The number and total size of the rows that a script has fetched while running. They count against the
   * memory budget, because the worker thread caches them for reruns if the script has very many keys.
   */
  #kept = { count: 0, bytes: 0 };
  #needsValues: boolean;
  #growthCount = 0;
  #pageMissCount = 0;
  #rowBytes = 0;
  /**
   * True if the latest evaluation fetched rows on demand. Rows fetched at different times are not a
   * consistent snapshot, so the evaluation must be repeated.
   */
  #hasFetched = false;
  readonly #listings = new Map<string, ListingResult>();
  #missingListings: Iterable<[string, ListingRequest]> = [];
  #listedBytes = 0;

  /** All transactions must use the same database. */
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
    // Prefetch keys only for transactions with a script or WATCH. The others first get a cheap dry run
    // without any data, which reveals the keys that their commands really need to read.
    const foreseen = transactions.filter((pending) => pending.hasScript || pending.transaction.watched?.size);
    this.#keys = new Set(foreseen.flatMap((pending) => pending.keys));
    this.#hasManyScripts = foreseen.some(
      ({ transaction }) => transaction.commands.filter(isEval).length > GATEWAY_LIMITS.scriptsMax,
    );
    this.#needsValues =
      this.#hasManyScripts ||
      transactions.some(({ hasScript, keys }) => hasScript && keys.length > 0 && keys.length <= FEW_KEYS);
  }

  /**
   * True if the scripts should run in the thread for long scripts, which fetches missing rows on demand. This
   * applies if they read a lot of data, or keep asking for further rows. The ordinary thread would rerun a
   * script from its start for each further row, which takes quadratic time.
   */
  get isForLongScript(): boolean {
    const growsSlowly = this.#growthCount >= GROWTHS_MAX || this.#pageMissCount >= PAGE_MISSES_MAX;
    const readsMuch = this.pages.bytes > SHORT_SCRIPT_BYTES || this.#unreadMax > LIMITS.readKeysMax;
    return growsSlowly || readsMuch || this.#hasManyScripts || this.#scriptBatchKeys !== undefined;
  }

  /** True if a script has loaded so much data that its thread should release its memory afterwards. */
  get isLarge(): boolean {
    return this.#exceedsBatch || this.pages.bytes > LIMITS.valueBytesMax;
  }

  /**
   * True if the keys may be read and committed in several requests. This is a last resort for one transaction
   * that must stay atomic. Several transactions, or a pipeline, are instead split up and retried separately.
   */
  get #allowsParts(): boolean {
    return this.#transactions.length === 1 && this.#transactions[0]!.transaction.isDivisible !== true;
  }

  /**
   * True if a single read-only command, such as SUNION, reads too many keys to verify in one request that
   * they are unchanged. The gateway then skips that check, so the command may not see a consistent snapshot.
   */
  get isBulkRead(): boolean {
    if (this.#keys.size <= LIMITS.batchOperationsMax || this.#transactions.length > 1) return false;
    const { mayWrite, hasScript, transaction } = this.#transactions[0]!;
    const isLone = transaction.commands.length === 1 && transaction.watched === undefined;
    return isLone && !mayWrite && !hasScript && transaction.isDivisible !== true;
  }

  /** Reads all rows again, and any SCAN or KEYS results that are still missing. @throws SplitAndRetry. */
  async read(): Promise<FetchedRows> {
    for (const [name, request] of this.#missingListings) await this.#list(name, request);
    this.#pageMissCount = 0;
    this.#hasFetched = false;
    const keysMax = this.#allowsParts ? LIMITS.batchOperationsMax : LIMITS.readKeysMax;
    // Start with the keys that the commands merely delete. Reading the other keys last leaves concurrent
    // writers less time to change them before the commit, which would cause a conflict.
    const removed =
      this.#removedKeys.size > 0 && (await this.#read(this.#removedKeys, { needsValues: false, keysMax }));
    const kept = await this.#read(this.#keys, {
      needsValues: this.#needsValues,
      keysMax: this.isBulkRead ? GATEWAY_LIMITS.bulkKeysMax : keysMax,
    });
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

  /** Returns true if the latest evaluation needed data that `read` had not loaded. */
  fallsShortOf({ isIncomplete }: Evaluation): boolean {
    return isIncomplete || this.#hasFetched;
  }

  /**
   * Adds the data that an evaluation asked for. Returns true if some was missing, so the evaluation must be
   * repeated.
   */
  growFor(evaluation: Evaluation): boolean {
    const { reads, needsValues, missingListings, bulk } = evaluation;
    const unread = [...reads.keys()].filter((key) => !this.#keys.has(key));
    const removed = new Set(unread.filter((key) => isOnlyRemoved(key, evaluation)));
    const hasManyRemovals = this.#removedKeys.size > 0 || removed.size > FEW_REMOVALS;
    const keyCount = this.#keys.size + this.#removedKeys.size;
    for (const key of unread) (hasManyRemovals && removed.has(key) ? this.#removedKeys : this.#keys).add(key);
    const hasGrown = this.#keys.size + this.#removedKeys.size > keyCount;
    // Decide whether missing data forces another evaluation. Rows that a script fetched one by one normally
    // do, because only rereading them together gives a consistent snapshot. The exception is a script with
    // too many keys for one request (`bulk`): the primary instead checks at commit that its rows are
    // unchanged.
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

  /**
   * Call this when the primary has locked a script's keys against other writers.
   * @param changedKeys the keys that others wrote after the script had read them, but before they were
   *   locked. The script's next run reads them again.
   */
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

  /**
   * Returns the evaluation options that let a long script fetch missing rows, pages and key listings on
   * demand.
   */
  optionsForLongScript(): EvaluationOptions {
    this.#hasFetched = false;
    const options = { fetch: this.#fetch, waitsMax: this.#waitsMax };
    if (!this.#allowsParts) return { ...options, bounds: { ...WIDEST_BOUNDS, keysMax: LIMITS.readKeysMax } };
    const bulk = {
      id: (this.#bulkId ??= randomId(this.#random)),
      batchKeysMax: this.#scriptBatchKeys ?? LIMITS.batchOperationsMax,
      changedKeys: this.#changedKeys,
    };
    this.#changedKeys = [];
    return { ...options, bulk, msMax: this.#exceedsBatch ? GATEWAY_LIMITS.bulkScriptMsMax : undefined };
  }

  /**
   * Returns the options for evaluating a large read, such as HGETALL, in a worker thread. The thread requests
   * the collection's pages in chunks, but gets only those that the gateway has in memory. It reports the rest
   * as missing, so that the gateway can fetch them from the cluster together.
   */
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
        // A concurrent write has replaced a page of the collection. Don't throw, because that would discard
        // the list of keys that the script has asked for so far. The next attempt reads the collection's new
        // version.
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
   * Raises the limits for the next run of a script that asked for keys that were not loaded:
   * - If the script was stopped for asking for too many such keys, it may ask for more (`#unreadMax`).
   * - If it fetched rows on demand and left only a few keys missing, each row probably names the next key.
   *   Such rows can't be loaded together, so the script may fetch more of them on demand (`#waitsMax`).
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
    return this.#readKeys([...keys], { ...request, hold: this.#hold });
  }

  async #readKeys(keys: readonly Bytes[], request: Omit<ReadRequest, 'keys'>): Promise<FetchedRows> {
    // Resolve in-doubt writes to these keys first. A DEL that finds no key sends no write, so an earlier SET
    // that timed out could otherwise be applied after the DEL.
    if (this.#transactions[0]!.mayWrite && this.#awaitsWrites && keys.length > 0) {
      await this.#database.resolveInDoubt(keys, this.#options);
    }
    return this.#database.read({ ...request, keys }, this.#options);
  }

  async #list(name: string, request: ListingRequest): Promise<ListingResult> {
    const { cluster, layout } = this.#database;
    if (this.#transactions[0]!.mayWrite && this.#awaitsWrites) {
      await cluster.resolveInDoubt({ prefix: layout.prefix }, this.#options);
    }
    let result: ListingResult;
    try {
      result = await this.#scans.list(this.#database, request, {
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
