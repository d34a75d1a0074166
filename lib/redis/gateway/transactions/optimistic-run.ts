/**
 * Runs transactions in the gateway with optimistic concurrency control: it reads their keys, evaluates their
 * commands, and writes on the condition that the keys are unchanged. After a conflict it starts over.
 * ../README.md explains the steps.
 */
import { assert } from '../../../base/errors.ts';
import { type CallOptions, PreconditionFailed } from '../../../client/index.ts';
import { type Timer, sleep } from '../../../env/time/clock.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';
import { type Evaluation, type Transaction, changesLog, evaluate } from '../../evaluator/run/evaluate.ts';
import { watchedAbsencesOf } from '../../evaluator/run/effects.ts';
import { describeTransaction } from '../../evaluator/run/limit-warning.ts';
import { takesJob } from '../../evaluator/view/member-flows.ts';
import { checkDecodable, checkSizes } from '../../evaluator/view/size-limit.ts';
import type { Rows } from '../../evaluator/view/view.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { planCommit } from '../store/commit-plan.ts';
import type { Database, FetchedRows } from '../store/database.ts';
import { hasMissingKeyChanged } from '../store/watched-keys.ts';
import { BulkCommit } from './bulk-commit.ts';
import type { GroupDependencies } from './group-dependencies.ts';
import { GroupReservation } from './group-reservation.ts';
import { type PendingTransaction, isAwaited, mayFill, roleOf, sendFor } from './pending-transaction.ts';
import { countItems, pauseIn, workOf } from './large-work.ts';
import { PageReplaced } from './read-pages.ts';
import { ReadSet } from './read-set.ts';

/** Options for how a transaction group handles conflicts with other writers. */
export interface Contention {
  readonly attemptsMax: number;
  /**
   * Transactions on the same keys run together as a group. Before the group is retried after a conflict, this
   * callback may add newly arrived transactions to it.
   *
   * Setting the callback also allows the group to reserve its keys on the primary, so that other writers
   * wait. Leave it undefined for transactions on unrelated keys: all of them would have to wait for the
   * reservation of one busy key.
   */
  readonly admitFollowers?: (() => void) | undefined;
  /**
   * Called when the running transactions make progress. It restarts the timeouts of the transactions that
   * wait for them, so that a long script does not make other clients time out.
   */
  readonly noteProgress?: (() => void) | undefined;
  /**
   * If true, `OptimisticRun.run` returns false as soon as it finds that the transactions would write. The
   * caller can then have the primary execute them instead of the gateway.
   */
  readonly onlyReads?: boolean | undefined;
}

/**
 * The result of one attempt to read, evaluate and commit the transactions:
 * - `done`: no further attempt is needed.
 * - `given-up`: the caller has allowed only quick reads (`onlyReads`), but the commands write or may be slow.
 * - `whole-read`: the commands read too much for the main thread, as a large HGETALL does. They start again
 *   in a worker thread.
 * - `incomplete`: the commands need keys that were not fetched, or had to wait for a key lock. They run
 *   again.
 * - `conflict`: another client has changed data that the commands have read.
 */
type Outcome = 'done' | 'given-up' | 'whole-read' | 'incomplete' | 'conflict';

const PAUSE_MS_MAX = 10;
const PROGRESS_INTERVAL_MS = 500;
/**
 * The gateway logs a warning if a script takes longer than this. Applications often run a script while they
 * hold a Redis lock with a TTL of 30 seconds, which could expire before the script ends.
 */
const SLOW_SCRIPT_MS = 20_000;
/**
 * Commands with more arguments than this in total go straight to a worker thread, because they would block
 * the main thread for too long.
 */
const MAIN_THREAD_ARGUMENTS_MAX = 10_000;

/** Thrown to abort an evaluation in the main thread, so that it can restart in a worker thread. */
class TooHeavy extends Error {}

export class OptimisticRun {
  readonly #transactions: readonly PendingTransaction[];
  readonly #dependencies: GroupDependencies;
  readonly #options: CallOptions;
  readonly #database: Database;
  readonly #readSet: ReadSet;
  readonly #contention: Contention;
  readonly #reservation: GroupReservation;
  /**
   * What TIME returned in the first evaluation, in microseconds. A conflict with another writer resets it.
   *
   * A script that needs a key that is not loaded runs again after the gateway has loaded it. If the script
   * builds the key's name from TIME, that run must see the same time, or it would need yet another key.
   */
  #firstUs: number | undefined;
  #isWholeRead = false;
  #discardsJobs = false;
  #bulkCommit: BulkCommit | undefined;
  /**
   * Restarts the clients' timeouts. The timeouts exist to detect a failing cluster, and should not abort a
   * large transaction that is making progress.
   */
  readonly #noteProgress = (): void => {
    for (const { caller } of this.#transactions.filter(isAwaited)) caller.noteProgress();
    this.#contention.noteProgress?.();
  };

  /** All transactions must use the same database. */
  constructor(
    transactions: readonly PendingTransaction[],
    dependencies: GroupDependencies,
    options: CallOptions,
    contention: Contention,
  ) {
    const { database, mayWrite } = transactions[0]!;
    this.#transactions = transactions;
    this.#dependencies = dependencies;
    this.#options = options;
    this.#contention = contention;
    this.#database = database;
    this.#readSet = new ReadSet(transactions, dependencies, options, this.#noteProgress);
    const isWanted = mayWrite && contention.admitFollowers !== undefined;
    this.#reservation = new GroupReservation({
      clock: dependencies.clock,
      database,
      call: options,
      isWanted,
      terms: () => ({
        mayFill: mayFill(transactions),
        role: roleOf(transactions),
        discardsJobs: this.#discardsJobs,
      }),
    });
  }

  /**
   * Runs the transactions, resolves the `result` promise of each, and returns true.
   *
   * With the `onlyReads` option, it gives up and returns false if a transaction would write, or has a
   * long-running script. The caller can then send the transactions to the primary instead.
   * @throws SplitAndRetry if the commands exceed a limit. Errors of requests to the cluster are passed on.
   */
  async run(): Promise<boolean> {
    const startMs = this.#dependencies.clock.monotonicMs();
    const outcome = await this.#runAttempts().finally(() => {
      this.#reservation.giveBack();
      this.#bulkCommit?.releaseLocks();
      if (this.#usesLongThread && this.#readSet.isLarge) this.#endLargeScript(startMs);
    });
    if (outcome !== 'whole-read') return outcome === 'done';
    this.#isWholeRead = true;
    return this.#dependencies.wholeReads.run(this.#transactions, this.#options.signal!, () => this.run());
  }

  #endLargeScript(startMs: number): void {
    const { clock, longScriptThread, warn } = this.#dependencies;
    longScriptThread.release();
    const durationMs = clock.monotonicMs() - startMs;
    if (durationMs < SLOW_SCRIPT_MS) return;
    const name = describeTransaction(this.#transactions[0]!.transaction.commands);
    const seconds = Math.round(durationMs / 1_000);
    warn(`${name} has taken ${seconds} s, in which a lock of its caller may have expired`, `${name} is slow`);
  }

  get #usesLongThread(): boolean {
    return this.#readSet.isForLongScript && this.#transactions.some((pending) => pending.hasScript);
  }

  get #holdsLocks(): boolean {
    return this.#bulkCommit?.holdsLocks === true;
  }

  async #runAttempts(): Promise<Outcome> {
    const { clock, random } = this.#dependencies;
    const { admitFollowers } = this.#contention;
    for (let conflictCount = 0; this.#transactions.some(isAwaited);) {
      this.#reservation.noteAttempt();
      const rows = await this.#read();
      await pauseIn(clock, workOf(this.#transactions, rows.items.size));
      const outcome = await this.#attempt(rows).catch((error: unknown) => this.#conflictOf(error, rows));
      if (outcome === 'incomplete') continue;
      if (outcome !== 'conflict') return outcome;
      this.#firstUs = undefined;
      conflictCount += 1;
      const attemptsMax = this.#holdsLocks ? GATEWAY_LIMITS.lockedAttemptsMax : Infinity;
      if (conflictCount >= Math.min(attemptsMax, this.#contention.attemptsMax)) {
        throw new SplitAndRetry(
          `TRYAGAIN nothing was written: the keys changed during each of ${conflictCount} attempts`,
        );
      }
      if (!this.#reservation.isHeld) {
        await sleep(clock, random.uniform() * Math.min(conflictCount, PAUSE_MS_MAX));
      }
      // Other transactions may be waiting for the same keys. Include them in the retry, so that one commit
      // serves them all. A long Lua script must stay alone, though: it may need several requests to commit,
      // and a group of transactions has to commit in one.
      else if (!this.#usesLongThread) admitFollowers?.();
    }
    return 'done';
  }

  /** Returns `conflict` if a concurrent write caused the error, and rethrows any other error. */
  async #conflictOf(error: unknown, rows: Rows): Promise<Outcome> {
    if (error instanceof PageReplaced) await this.#reservation.askForRoots(rows);
    else if (!(error instanceof PreconditionFailed)) throw error;
    return 'conflict';
  }

  async #read(): Promise<FetchedRows> {
    const { cluster, leafBytes } = this.#dependencies;
    const rows = await this.#readSet.read();
    for (const pending of this.#transactions) {
      const { watched, hasMissingKeyChanged: isKnown = false } = pending.transaction;
      if (watched?.size && !isKnown && (await hasMissingKeyChanged(this.#database, watched, this.#options))) {
        pending.transaction = { ...pending.transaction, hasMissingKeyChanged: true };
      }
    }
    const { prefix } = this.#database.layout;
    const [isAllowed, allowsGroups] = await Promise.all([cluster.allowsPages(), cluster.allowsGroups()]);
    return { ...rows, paging: { isAllowed, allowsGroups, leafBytes, prefix } };
  }

  /** @throws PreconditionFailed or PageReplaced after a conflict. */
  async #attempt(rows: FetchedRows): Promise<Outcome> {
    const readSet = this.#readSet;
    if (!this.#usesLongThread) checkDecodable(rows);
    else if (this.#contention.onlyReads === true) return 'given-up';
    const commandCount = this.#transactions.reduce(
      (count, pending) => count + pending.transaction.commands.length,
      0,
    );
    let nowUs = this.#dependencies.commandClock.reserve(rows.nowMs, commandCount);
    const firstUs = (this.#firstUs ??= nowUs);
    for (;;) {
      const transactions = this.#transactions.filter(isAwaited);
      const evaluation = await this.#evaluate(transactions, { ...rows, nowUs });
      if (evaluation === undefined) return 'whole-read';
      // A script may build a key name from TIME. The gateway fetches that key and retries, but with a new
      // time the script asks for yet another key, and never finishes. So a script that has called TIME and
      // lacks data runs again with the time of its first attempt. This is not the default, because a script
      // could then see data that is newer than its clock.
      if (evaluation.usesTime && nowUs !== firstUs && readSet.fallsShortOf(evaluation)) nowUs = firstUs;
      else if (readSet.growFor(evaluation)) {
        // The script needs keys that were not loaded, so it must run again. Decide whether other writers of
        // its keys should wait meanwhile:
        // - If it was stopped for lacking too many keys (`isCutShort`), the next run may only discover more.
        //   Let the other writers proceed.
        // - If it ran to its end and uses very many keys (`bulk`), the next run will probably commit, but
        //   takes seconds. Make the other writers wait, so that they cause no conflict.
        if (readSet.isCutShort) this.#reservation.giveBack();
        else if (evaluation.bulk !== undefined && !this.#holdsLocks) await this.#holdKeys(rows, evaluation);
        return readSet.isBulkRead && !this.#isWholeRead ? 'whole-read' : 'incomplete';
      } else if (evaluation.hasWholeRead) return 'whole-read';
      else if (evaluation.missingPages.size > 0) await readSet.fetchPages(rows, evaluation);
      else if (changesLog(evaluation) && this.#contention.onlyReads === true) return 'given-up';
      else {
        for (const pending of transactions) {
          if (pending.hasScript) pending.caller.onScriptReads?.(evaluation.reads.keys());
        }
        const outcome = await this.#commit(
          transactions,
          await this.#withAbsences(transactions, rows, evaluation),
          evaluation,
        );
        if (outcome !== undefined) return outcome;
      }
    }
  }

  async #withAbsences(
    transactions: readonly PendingTransaction[],
    rows: FetchedRows,
    evaluation: Evaluation,
  ): Promise<FetchedRows> {
    if (!changesLog(evaluation) || !(await this.#dependencies.cluster.tracksDeletes())) return rows;
    const inputs = transactions.map((pending) => pending.transaction);
    return { ...rows, absences: watchedAbsencesOf(inputs, evaluation) };
  }

  /** Returns undefined if the commands are too heavy for the main thread. */
  #evaluate(
    transactions: readonly PendingTransaction[],
    rows: Omit<Rows, 'pages'>,
  ): Evaluation | Promise<Evaluation> | undefined {
    const { scriptThread, longScriptThread, wholeReads } = this.#dependencies;
    const readSet = this.#readSet;
    const inputs = transactions.map((pending) => pending.transaction);
    const { signal } = this.#options;
    if (this.#isWholeRead) {
      return wholeReads.thread.evaluate(inputs, rows, { signal, ...readSet.optionsForWholeRead() });
    }
    if (!transactions.some((pending) => pending.hasScript)) return this.#evaluateHere(inputs, rows);
    if (readSet.isForLongScript) {
      const running = longScriptThread.evaluate(inputs, rows, {
        signal,
        ...readSet.optionsForLongScript(),
      });
      return readSet.isLarge ? this.#countAsProgress(running) : running;
    }
    return scriptThread.evaluate(inputs, { ...rows, pages: readSet.pages.byId }, { signal });
  }

  /**
   * Keeps restarting the clients' command timeouts while a Lua script runs, so that a slow script is not
   * mistaken for an unresponsive cluster. The script still can't run forever, because the worker thread
   * enforces a separate time limit.
   */
  async #countAsProgress(running: Promise<Evaluation>): Promise<Evaluation> {
    const { clock } = this.#dependencies;
    let timer: Timer;
    const note = (): void => {
      this.#noteProgress();
      timer = clock.setTimer(PROGRESS_INTERVAL_MS, note);
    };
    note();
    return running.finally(() => timer.cancel());
  }

  #evaluateHere(transactions: readonly Transaction[], rows: Rows): Evaluation | undefined {
    const { clock } = this.#dependencies;
    const commands = transactions.flatMap((transaction) => transaction.commands);
    const weight = commands.reduce((sum, argv) => sum + argv.length, 0);
    if (weight > MAIN_THREAD_ARGUMENTS_MAX) return undefined;
    const endMs = clock.monotonicMs() + GATEWAY_LIMITS.mainThreadMsMax;
    let leftCount = commands.length;
    const afterCommand = (): void => {
      leftCount -= 1;
      if (leftCount > 0 && clock.monotonicMs() > endMs) throw new TooHeavy();
    };
    try {
      return evaluate(
        transactions,
        {
          ...rows,
          pages: this.#readSet.pages,
          isMainThread: true,
          scoreCache: this.#dependencies.scoreCache,
        },
        { afterCommand },
      );
    } catch (error) {
      if (error instanceof TooHeavy) return undefined;
      throw error;
    }
  }

  /**
   * Asks the primary to hold back other writers of the keys that the commands name or write. Returns false if
   * one of these keys has changed since it was read.
   */
  #holdKeys(rows: Rows, evaluation: Evaluation): Promise<boolean> {
    const declaredKeys = this.#transactions.flatMap((pending) => pending.keys);
    return this.#reservation.hold(declaredKeys, rows, evaluation);
  }

  /**
   * Commits an evaluation. Returns undefined if a client stopped waiting before the writes were sent. The
   * remaining transactions must then be evaluated again without that client's transaction.
   */
  async #commit(
    transactions: readonly PendingTransaction[],
    rows: FetchedRows,
    evaluation: Evaluation,
  ): Promise<Outcome | undefined> {
    const { cluster, sizeWatch } = this.#dependencies;
    const { layout } = this.#database;
    const { reads, writes, messages, bulk } = evaluation;
    assert(!evaluation.isIncomplete, 'an incomplete evaluation is never committed');
    const work = workOf(transactions, countItems(evaluation));
    const pause = (): Promise<void> | undefined => pauseIn(this.#dependencies.clock, work);
    await pause();
    if (!transactions.every(isAwaited)) return undefined;
    this.#discardsJobs = discardsJobs(transactions, evaluation);
    const sizeWarnings = checkSizes(rows, writes, sizeWatch.bytesMax);
    // If the rows were read in several requests, a write may have come in between. So even a read-only
    // transaction must then ask the primary to check that the rows are unchanged.
    const needsChecks = reads.size > 0 && !rows.isSnapshot && !this.#readSet.isBulkRead;
    if (bulk !== undefined) {
      if (!(await this.#bulkCommitOf(transactions[0]!).commit(rows, { ...evaluation, bulk }))) {
        return 'conflict';
      }
    } else if (changesLog(evaluation) || needsChecks) {
      // An earlier attempt of this script may have locked keys on the primary. Release the locks, because
      // they would block the ordinary write that this attempt sends.
      this.#bulkCommit?.releaseLocks();
      await pause();
      const { pagesAhead, guarded } = planCommit(layout, rows, evaluation);
      await pause();
      const claiming = this.#reservation.claim(Array.from(writes.keys(), (key) => layout.storedKey(key)));
      // Other transactions of this gateway are writing the same keys, so wait for them. Then start a new
      // attempt, because the wait would make this one seem slow. If a slow attempt hits a conflict, the
      // gateway reserves the keys for longer, which blocks other writers.
      if (claiming !== undefined) return claiming.then(() => 'incomplete');
      // The new pages of a large collection may not fit in the commit request, and are then uploaded before
      // it. Ask the primary to reserve the keys first. Otherwise another writer could change them during the
      // upload, and the upload would be wasted.
      if (pagesAhead.length > 0 && !(await this.#holdKeys(rows, evaluation))) return 'conflict';
      for (const makeBatch of pagesAhead) {
        await cluster.write(makeBatch(), this.#options);
        this.#noteProgress();
      }
      await pause();
      if (!transactions.every(isAwaited)) return undefined;
      const operations = [...guarded, ...cluster.channels.operationsOf(messages)];
      if (operations.length > 0) {
        await sendFor(changesLog(evaluation) ? transactions : [], () =>
          this.#reservation.send(operations, rows),
        );
      }
    }
    sizeWatch.noteWritten(sizeWarnings);
    await pause();
    this.#noteWrites(evaluation);
    await pause();
    this.#finish(transactions, evaluation);
    return 'done';
  }

  /**
   * Returns the object that commits a script with more keys than one write request may hold. Such a script is
   * never grouped with other transactions.
   */
  #bulkCommitOf(pending: PendingTransaction): BulkCommit {
    return (this.#bulkCommit ??= new BulkCommit({
      pending,
      dependencies: this.#dependencies,
      reservation: this.#reservation,
      call: this.#options,
      noteProgress: this.#noteProgress,
      onChanged: (keys) => this.#readSet.noteLocked(keys),
    }));
  }

  #noteWrites({ writes }: Evaluation): void {
    const { cluster, pageCache } = this.#dependencies;
    for (const [key, item] of writes) {
      cluster.nearCache?.noteWrite(this.#database.layout.storedKey(key));
      if (item !== undefined) cluster.sequenceSupport.noteStored(item.value);
      item?.pages?.forEach((value, id) => pageCache.add(id, value));
      if (item?.replacedIds !== undefined) pageCache.noteReplaced(item.replacedIds);
    }
  }

  #finish(transactions: readonly PendingTransaction[], { results, warnings, reports }: Evaluation): void {
    const { stats, warn, dataReturns } = this.#dependencies;
    for (const warning of warnings) warn(warning);
    for (const [index, pending] of transactions.entries()) {
      stats.noteReads(reports[index]!);
      if (pending.mayWrite) dataReturns.note(pending.transaction, reports[index]!);
      pending.dequeue = reports[index]!.dequeue;
      pending.removedBytes = reports[index]!.removedBytes;
      pending.result.resolve(results[index]);
    }
  }
}

/** Returns true if the transactions remove members that may be jobs, and none of them takes a job. */
function discardsJobs(transactions: readonly PendingTransaction[], { reports }: Evaluation): boolean {
  return (
    reports.some(({ flows }) => flows.values().some(({ left }) => left > 0)) &&
    !reports.some((report, index) =>
      report.flows.keys().some((key) => takesJob(report, key, transactions[index]!.role === 'declared')),
    )
  );
}
