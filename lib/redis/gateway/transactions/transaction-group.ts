/**
 * Commits several clients' transactions together, in one of three ways:
 * - *Blind* writes, which need no read, are sent as the store's own operations.
 * - Other writes are forwarded to the primary, which runs the commands.
 * - Reads, and writes that the primary declines, run in the gateway (`OptimisticRun`).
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

/** After this many conflicts, a pipeline is split into parts, which are less likely to conflict. */
const DIVISIBLE_ATTEMPTS_MAX = 5;

/** The transactions that are queued for a running group's keys. */
export interface Followers {
  /** Adds those that wait only for the group to its retry, and returns them. */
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

  /** Aborts the group if all its clients have left. A request in flight gets a short time to finish. */
  stopIfAbandoned(): void {
    if (this.#transactions.every((pending) => pending.isAbandoned)) this.#stopping.abort();
  }

  /** Runs the transactions together, and bisects them after an error that a single one may have caused. */
  async #runInHalves(given: readonly PendingTransaction[]): Promise<void> {
    const pausing = pauseIn(this.#dependencies.clock, workOf(given));
    if (pausing !== undefined) await pausing;
    const transactions = given.filter(isAwaited);
    if (transactions.length === 0) return;
    const isRecorded = transactions.some((pending) => pending.recorder !== undefined);
    // A recorded transaction must run alone, so that all recorded writes are its own.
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
   * Runs a NOLOOP client's transaction in the gateway, because the primary would not report which versions it
   * has replaced.
   */
  async #runRecorded(pending: PendingTransaction): Promise<void> {
    const { caller, recorder } = pending;
    const options = optionsUntil(this.#dependencies.clock, () => caller.deadlineMs, this.#stopping.signal);
    recorder!.isAttached = true;
    await new OptimisticRun([pending], this.#dependencies, Object.assign(options, { [RECORDER]: recorder }), {
      attemptsMax: attemptsMaxOf([pending]),
      // Admits nobody, but its presence allows reservations.
      admitFollowers: () => {},
      noteProgress: this.#followers.noteProgress,
    }).run();
  }

  /** A divisible transaction causes no warning, because it is retried in parts. */
  #warnOfLimit(
    { transaction: { commands, isDivisible } }: PendingTransaction,
    { message }: SplitAndRetry,
  ): void {
    const warning = isDivisible ? undefined : limitWarning(commands, message);
    // The topic omits the numbers, which differ from call to call.
    if (warning !== undefined) this.#dependencies.warn(warning, warning.replaceAll(/ \d+ /g, ' '));
  }

  async #runBlindly(transactions: PendingTransaction[]): Promise<void> {
    // Use plain loops, which are several times faster than `Array.flat`, because every SET runs this code.
    const operations: Operation[] = [];
    const messages: Message[] = [];
    for (const { blindWrites, database } of transactions) {
      for (const own of blindWrites!) {
        for (const write of own) {
          if (write.kind !== 'publish') operations.push(blindOperation(database.layout, write));
          else messages.push({ channel: write.key, payload: write.value, isSharded: write.isSharded });
        }
      }
    }
    const { cluster } = this.#dependencies;
    for (const operation of cluster.channels.operationsOf(messages)) operations.push(operation);
    const first = operations[0]!;
    // Only a batch can carry a role, so even a single SET of a declared worker is sent as one. The other
    // roles matter only for enqueuing jobs, which blind writes never do.
    const role = roleOf(transactions) === 'declared' ? 'declared' : undefined;
    const maySendAlone = operations.length === 1 && role === undefined;
    try {
      // An oversized value goes in a batch, for a clear error. A node would reject a single SET in
      // mid-upload, which can look like a lost connection.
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
   * Returns false if the gateway still has to run the transactions itself.
   *
   * A write to keys that rarely change probably changes nothing, like SET NX on an existing key. So it is
   * first tried against the near cache.
   */
  async #tryPrimary(transactions: readonly PendingTransaction[]): Promise<boolean> {
    const { nearCache, primaryRoute } = this.#dependencies.cluster;
    if (transactions.some((pending) => pending.spansDatabases)) return false;
    if (transactions.every((pending) => this.#dependencies.expectedDeclines.expects(pending))) {
      return false;
    }
    // CLIENT TRACKING needs the keys that a script reads, which the primary does not report.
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
   * Runs transactions that need their keys' values.
   * @param isWholeGroup lets followers join a retry. By joining a part, they would overtake the rest.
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
 * Returns whether a failed blind write should be retried through the evaluator, which:
 * - gives Redis's exact error for an invalid increment;
 * - lets a counter reach -2^63, unlike the store's own counters;
 * - merges writes to the same key, so that an oversized transaction may fit.
 */
function maySucceedOnView({ transaction }: PendingTransaction, error: unknown): boolean {
  if (error instanceof SplitAndRetry) return transaction.isDivisible !== true;
  return isShiplogError(error, 'not-a-number') || isShiplogError(error, 'out-of-range');
}
