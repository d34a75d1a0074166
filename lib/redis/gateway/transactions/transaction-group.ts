/**
 * Commits several clients' transactions together, in one of three ways:
 * - If no command needs to read a key (a plain SET, for example), the gateway sends them as ordinary writes.
 * - Otherwise the gateway forwards the Redis commands to the primary, which runs them.
 * - If that is not possible, the gateway reads the keys and runs the commands itself. It retries if another
 *   writer changes the keys before the commit (`OptimisticRun`).
 */
import { refusalOf } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { type CallOptions, isShiplogError } from '../../../client/index.ts';
import { brokenOff, optionsUntil } from '../caller.ts';
import { blindReply } from '../store/batch-operations.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { limitWarning } from '../../evaluator/run/limit-warning.ts';
import { OK } from '../../evaluator/resp/reply.ts';
import { blindOperation } from '../store/batch-operations.ts';
import type { Message } from '../../evaluator/stored/channel-layout.ts';
import type { Operation } from '../store/cluster.ts';
import { RECORDER } from '../store/write-recorder.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';
import { type PendingTransaction, isAwaited, mayFill, roleOf, sendFor } from './pending-transaction.ts';
import type { GroupDependencies } from './group-dependencies.ts';
import { pauseIn, workOf } from './large-work.ts';
import { OptimisticRun } from './optimistic-run.ts';
import { runOnPrimary } from './primary-run.ts';

/**
 * The limit on attempts for commands that need not be atomic, such as a pipeline. After this many conflicts
 * with other writers, the commands are split into smaller parts, which are less likely to conflict.
 */
const DIVISIBLE_ATTEMPTS_MAX = 5;

/** Gives a running group of transactions access to the later transactions that are waiting for its keys. */
export interface Followers {
  /**
   * While a group of transactions runs, later transactions on the same keys wait. If the group must retry
   * after a conflict, call this to let them join the retry. Returns those that have joined. A transaction
   * can't join if it also waits for a transaction outside the group.
   */
  readonly admit: () => readonly PendingTransaction[];
  readonly noteProgress: () => void;
}

export class TransactionGroup {
  readonly #transactions: readonly PendingTransaction[];
  readonly #dependencies: GroupDependencies;
  readonly #followers: Followers;
  readonly #stopping = new AbortController();
  readonly #options: CallOptions;

  constructor(
    transactions: readonly PendingTransaction[],
    dependencies: GroupDependencies,
    followers: Followers,
  ) {
    this.#followers = followers;
    this.#transactions = transactions;
    this.#dependencies = dependencies;
    const deadlineMs = (): number => Math.max(...transactions.map(({ caller }) => caller.deadlineMs));
    this.#options = optionsUntil(dependencies.clock, deadlineMs, this.#stopping.signal);
  }

  /** Runs the group, and resolves or rejects the result of each transaction. Never rejects. */
  run(): Promise<void> {
    return this.#runInHalves(this.#transactions);
  }

  /**
   * Tries once to commit transactions on unrelated keys together. Never rejects.
   * @returns false if nothing was written, and each transaction has to run separately.
   */
  async tryTogether(): Promise<boolean> {
    try {
      if (await this.#tryPrimary(this.#transactions)) return true;
      await new OptimisticRun(this.#transactions, this.#dependencies, this.#options, {
        attemptsMax: 1,
      }).run();
    } catch (error) {
      if (mayBeCausedByOneTransaction(error)) return false;
      for (const pending of this.#transactions) pending.result.reject(error);
    }
    return true;
  }

  /**
   * Aborts these transactions if none of their clients waits for a reply any more. A request that was already
   * sent to the cluster gets a short time to finish.
   */
  stopIfAbandoned(): void {
    if (this.#transactions.every((pending) => pending.isAbandoned)) this.#stopping.abort();
  }

  /**
   * Runs the transactions together. If that fails with an error that a single transaction may have caused,
   * runs each half separately, and so on. In the end, only the transaction at fault gets the error.
   */
  async #runInHalves(given: readonly PendingTransaction[]): Promise<void> {
    const pausing = pauseIn(this.#dependencies.clock, workOf(given));
    if (pausing !== undefined) await pausing;
    const transactions = given.filter(isAwaited);
    if (transactions.length === 0) return;
    const isRecorded = transactions.some((pending) => pending.recorder !== undefined);
    // With CLIENT TRACKING NOLOOP, a client gets no invalidations for its own writes. The gateway can tell
    // which writes are that client's only if its transaction runs alone. So keep halving the group until it
    // does.
    if (isRecorded && transactions.length > 1) return this.#runEachHalf(transactions);
    try {
      if (isRecorded) return await this.#runRecorded(transactions[0]!);
      const isBlind = transactions.every((pending) => pending.blindWrites !== undefined);
      await (isBlind
        ? this.#runBlindly(transactions)
        : this.#runOnView(transactions, given === this.#transactions));
    } catch (error) {
      if (transactions.length > 1 && mayBeCausedByOneTransaction(error)) {
        await this.#runEachHalf(transactions);
      } else {
        if (error instanceof SplitAndRetry) this.#warnOfLimit(transactions[0]!, error);
        for (const pending of transactions) {
          pending.result.reject(pending.hasWrittenPart ? brokenOff(error) : error);
        }
      }
    }
  }

  async #runEachHalf(transactions: readonly PendingTransaction[]): Promise<void> {
    await this.#runInHalves(transactions.slice(0, transactions.length >> 1));
    await this.#runInHalves(transactions.slice(transactions.length >> 1));
  }

  /**
   * Runs the transaction of a client that uses CLIENT TRACKING NOLOOP, and so wants no invalidations for its
   * own writes. To recognize those writes, the gateway needs each key's version before and after the write.
   * The primary does not report the earlier version when it runs commands, so the gateway runs them itself.
   */
  async #runRecorded(pending: PendingTransaction): Promise<void> {
    const { caller, recorder } = pending;
    const options = optionsUntil(this.#dependencies.clock, () => caller.deadlineMs, this.#stopping.signal);
    recorder!.isAttached = true;
    await new OptimisticRun([pending], this.#dependencies, Object.assign(options, { [RECORDER]: recorder }), {
      attemptsMax: attemptsMaxOf([pending]),
      // This callback normally lets other queued transactions join a retry. Here it does nothing, because
      // this transaction must run alone. It can't be omitted: without it, `OptimisticRun` would not reserve
      // the keys against other writers after a conflict.
      admitFollowers: () => {},
      noteProgress: this.#followers.noteProgress,
    }).run();
  }

  /**
   * Logs a warning that a transaction has exceeded a limit, for example on its size. Pipelined commands that
   * the gateway has combined into one transaction cause no warning: the gateway retries them in smaller
   * groups.
   */
  #warnOfLimit(
    { transaction: { commands, isDivisible } }: PendingTransaction,
    { message }: SplitAndRetry,
  ): void {
    const warning = isDivisible ? undefined : limitWarning(commands, message);
    // The second argument identifies duplicate warnings. It omits the numbers, which differ from call to
    // call.
    if (warning !== undefined) this.#dependencies.warn(warning, warning.replaceAll(/ \d+ /g, ' '));
  }

  async #runBlindly(transactions: PendingTransaction[]): Promise<void> {
    // Use plain loops, which are several times faster than `Array.flat`, because every SET runs this code.
    const operations: Operation[] = [];
    const messages: Message[] = [];
    for (const { blindWrites, database } of transactions) {
      for (const own of blindWrites!) {
        for (const write of own) {
          if (write.kind === 'publish') messages.push({ channel: write.key, payload: write.value });
          else operations.push(blindOperation(database.layout, write));
        }
      }
    }
    const { cluster } = this.#dependencies;
    for (const operation of cluster.channels.operationsOf(messages)) operations.push(operation);
    const first = operations[0]!;
    // A client that has logged in as `worker` may use the storage reserved for job queue workers. The gateway
    // tells the primary so by sending the role `declared`. Only a batch request has a field for the role, so
    // even a single SET of such a client is sent as a batch.
    //
    // Other roles are not sent. They matter only for enqueuing jobs, which SET, INCR and the like never do.
    const role = roleOf(transactions) === 'declared' ? 'declared' : undefined;
    const maySendAlone = operations.length === 1 && role === undefined;
    try {
      // Send a single SET as a single-key request, unless its value is too large. A node would reject that
      // request in the middle of the upload, which can look like a lost connection. The batch request below
      // rejects such a value with a clear error.
      if (maySendAlone && 'set' in first && first.value.length <= LIMITS.valueBytesMax) {
        await sendFor(transactions, () => cluster.set(first.set, first.value, first.ttl, this.#options));
        return transactions[0]!.result.resolve([OK]);
      }
      const { results } = await sendFor(transactions, () =>
        cluster.write(operations, this.#options, { mayFill: mayFill(transactions), role }),
      );
      let end = 0;
      for (const pending of transactions) {
        const replies = pending.blindWrites!.map((own) => {
          if (own[0]!.kind === 'publish') return 0;
          end += own.length;
          return blindReply(own, results.slice(end - own.length, end));
        });
        pending.result.resolve(replies);
      }
    } catch (error) {
      if (transactions.length > 1 || !maySucceedOnView(transactions[0]!, error)) throw error;
      await pauseIn(this.#dependencies.clock, workOf(transactions));
      await this.#runOnView(transactions, false);
    }
  }

  /**
   * Tries to have the primary run and commit the transactions.
   *
   * A write command may change nothing, like SET NX on an existing key. That is likely if all the keys are
   * often read and rarely changed. In that case, the gateway first runs the transactions itself, using its
   * cache. If they change nothing, it replies without sending them to the primary.
   * @returns false if the gateway still has to run and commit the transactions itself.
   */
  async #tryPrimary(transactions: readonly PendingTransaction[]): Promise<boolean> {
    const { nearCache, primaryRoute } = this.#dependencies.cluster;
    if (transactions.every(({ transaction }) => this.#dependencies.dataReturns.expects(transaction))) {
      return false;
    }
    // For CLIENT TRACKING, the gateway must know which keys a script reads. The primary does not report them,
    // so the gateway runs a tracking client's scripts itself.
    if (transactions.some((pending) => pending.hasScript && pending.caller.onScriptReads !== undefined)) {
      return false;
    }
    if (
      this.#dependencies.scriptBatchKeys !== undefined &&
      transactions.some((pending) => pending.hasScript)
    ) {
      return false;
    }
    if (!(await primaryRoute.isOpen())) return false;
    const isQuiet = ({ keys, database }: PendingTransaction): boolean =>
      keys.length > 0 && keys.every((key) => nearCache?.wants(database.layout.storedKey(key)) === true);
    if (transactions.every(isQuiet)) {
      const contention = { attemptsMax: GATEWAY_LIMITS.attemptsMax, onlyReads: true };
      if (await new OptimisticRun(transactions, this.#dependencies, this.#options, contention).run()) {
        return true;
      }
    }
    return runOnPrimary(transactions, this.#dependencies, this.#options);
  }

  /**
   * Runs transactions that need their keys' current values. If they may write, the gateway first asks the
   * primary to run them. If they only read, or the primary declines, the gateway runs them itself, and
   * retries when another writer changes their keys.
   * @param isWholeGroup true if `transactions` holds all transactions of this `TransactionGroup`. Only then
   *   may newly queued transactions on the same keys join a retry. Otherwise they would overtake the rest of
   *   the group.
   */
  async #runOnView(transactions: PendingTransaction[], isWholeGroup: boolean): Promise<void> {
    if (transactions[0]!.mayWrite && (await this.#tryPrimary(transactions))) return;
    const admitFollowers = (): void => {
      if (isWholeGroup && !this.#stopping.signal.aborted) transactions.push(...this.#followers.admit());
    };
    await new OptimisticRun(transactions, this.#dependencies, this.#options, {
      attemptsMax: attemptsMaxOf(transactions),
      admitFollowers,
      noteProgress: this.#followers.noteProgress,
    }).run();
  }
}

function attemptsMaxOf(transactions: readonly PendingTransaction[]): number {
  const isDivisible = transactions.every((pending) => pending.transaction.isDivisible === true);
  return isDivisible ? DIVISIBLE_ATTEMPTS_MAX : GATEWAY_LIMITS.attemptsMax;
}

function mayBeCausedByOneTransaction(error: unknown): boolean {
  return error instanceof SplitAndRetry || refusalOf(error) !== undefined;
}

/**
 * As a fast path, the gateway translates simple writes such as INCR directly into store operations. Returns
 * true if, after `error` on that path, it should retry with its full implementation of the Redis commands.
 * That helps in three cases:
 * - An increment is invalid. The retry produces Redis's exact error message.
 * - A counter reaches -2^63, which Redis allows and the store's own counters don't.
 * - A transaction is too large for one request. The retry merges writes to the same key, so it may then fit.
 */
function maySucceedOnView({ transaction }: PendingTransaction, error: unknown): boolean {
  if (error instanceof SplitAndRetry) return transaction.isDivisible !== true;
  return isShiplogError(error, 'not-a-number') || isShiplogError(error, 'out-of-range');
}
