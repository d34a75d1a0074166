/**
 * Tracks and fetches the data that a transaction group reads. The set grows whenever an evaluation asks for
 * something that is not loaded: keys, their values, collection pages, or the results of SCAN and KEYS.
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

/**
 * If a script has at most this many keys, the gateway fetches their values before running it. With more keys,
 * the gateway waits until the script reads a value, because such a script may only be deleting the keys.
 */
const FEW_KEYS = 8;
/**
 * When a script needs keys that are not loaded, the gateway fetches them and reruns the script. That is slow
 * if each value names the next key, as in a linked list. So after this many reruns, the script moves to a
 * thread that can pause it during a fetch instead.
 */
const GROWTHS_MAX = 4;
/**
 * When a script needs a page of a large collection that is not loaded, the gateway fetches the page and
 * reruns the script. After this many reruns, it moves the script to a thread that can fetch pages without a
 * rerun.
 *
 * The limit is high enough that a single HSET should not reach it. A hash's pages form a tree, and HSET may
 * need one rerun per level of the tree, plus one for a neighbouring page.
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
 * Two limits apply when a Lua script reads keys that are not loaded:
 * - `#waitsMax`: how often the script may pause while a key is fetched. After that, it continues without the
 *   missing keys, and must run again once they are loaded.
 * - `#unreadMax`: how many keys may be missing before the run is stopped.
 *
 * If a limit proves too low, the gateway multiplies it by this factor, so that the script needs fewer runs.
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
  /**
   * The keys of large collections that the latest evaluation could not finish reading, because a concurrent
   * write had replaced a page that it needed. The next attempt reads the new versions of these keys.
   */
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
   * The number and total size of the rows that a Lua script has fetched while running. The script's thread
   * may keep these rows for a retry, so they count against the gateway's memory limit.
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
    // Fetch keys in advance only for transactions with a script or WATCH. Other transactions are first
    // evaluated without any data, just to see which keys they try to read. That is cheap, and avoids needless
    // fetches: a plain SET, for example, never reads its key.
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
   * True if the Lua scripts should run in the worker thread for long scripts. The main reasons are:
   * - They read a lot of data, and would delay short scripts.
   * - They keep asking for keys that are not loaded. The ordinary thread restarts a script after each fetch,
   *   which takes quadratic time. The thread for long scripts can pause the script instead.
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
   * True if the gateway may use several requests to read and commit keys that don't fit in one. It may only
   * for a single atomic transaction, such as one EVAL, whose commands can't be run separately. An oversized
   * pipeline or group of transactions is instead retried in smaller groups.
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

  /**
   * Fetches the current rows of the keys that the transactions use. Also fetches the key names that a SCAN or
   * KEYS command has asked for, unless an earlier call has fetched them.
   * @throws SplitAndRetry if there is too much data to read at once.
   */
  async read(): Promise<FetchedRows> {
    for (const [name, request] of this.#missingListings) await this.#list(name, request);
    this.#pageMissCount = 0;
    this.#hasFetched = false;
    const keysMax = this.#allowsParts ? LIMITS.batchOperationsMax : LIMITS.readKeysMax;
    // A transaction may have to run again if another client changes a key between its read and its commit.
    // The later a key is read, the lower that risk. So first read the keys that the commands only delete, and
    // then the keys that their results depend on.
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

  /**
   * Returns true if the commands needed more data than `read()` had loaded before they ran. That includes
   * rows that they fetched while running.
   */
  fallsShortOf({ isIncomplete }: Evaluation): boolean {
    return isIncomplete || this.#hasFetched;
  }

  /**
   * Call this after running the commands. It notes the data that they needed but that was not loaded, so that
   * the next `read` fetches it. Returns true if the commands must run again with that data.
   */
  growFor(evaluation: Evaluation): boolean {
    const { reads, needsValues, missingListings, bulk } = evaluation;
    const unread = [...reads.keys()].filter((key) => !this.#keys.has(key));
    const removed = new Set(unread.filter((key) => isOnlyRemoved(key, evaluation)));
    const hasManyRemovals = this.#removedKeys.size > 0 || removed.size > FEW_REMOVALS;
    const keyCount = this.#keys.size + this.#removedKeys.size;
    for (const key of unread) (hasManyRemovals && removed.has(key) ? this.#removedKeys : this.#keys).add(key);
    const hasGrown = this.#keys.size + this.#removedKeys.size > keyCount;
    // The commands must run again if they needed data that was not loaded at the start. Even rows that a
    // script fetched while it ran count as missing, because rows read at different times may be inconsistent.
    // The exception is a script with too many keys for one request (`bulk`). It may use such rows, because
    // the primary verifies at the commit that none of them has changed.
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
   * Returns the options for running a long Lua script. They let the script pause while the gateway fetches
   * data that it lacks: a key's value, pages of a large collection, or the result of SCAN or KEYS.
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
   * Returns the options for running a large read, such as HGETALL, in a worker thread. When the thread asks
   * for pages of the collection, it gets only those that are already in the gateway's memory. Its result
   * lists the missing pages, so that the gateway can fetch them all together and run the read again.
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
        // Another client has changed the collection and replaced this page, so the script must run again.
        // Note the key, so that the gateway rereads the collection first. Don't throw, because that would
        // discard this run's list of the keys that the script uses. The gateway needs the list to fetch them
        // for the next run.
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
   * When a Lua script reads a key that the gateway has not loaded, it either pauses until the key is loaded,
   * or continues without it and must run again. After a run, this method adjusts two limits to save reruns:
   * - A script is stopped once it has missed `#unreadMax` keys. If that happened, the limit is raised, so
   *   that the next run discovers more of the keys to load.
   * - A script may pause `#waitsMax` times. If it paused and missed only a few keys, this limit is raised.
   *   Such a script probably finds each key's name in the previous key, so a rerun would discover little.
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
    // An earlier write that timed out may still take effect. Before reading its keys, wait until it has taken
    // effect or never can. Otherwise a DEL could find no key and do nothing, and an earlier SET could then
    // create the key.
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
