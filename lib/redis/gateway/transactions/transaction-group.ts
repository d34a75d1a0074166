/** Commits several clients' transactions together, by the runs that `planRun` chooses. */
import type { CallOptions } from '../../../client/index.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';
import { limitWarning } from '../../evaluator/run/limit-warning.ts';
import { brokenOff, optionsUntil } from '../caller.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { RECORDER } from '../store/write-recorder.ts';
import { runBlindly } from './blind-run.ts';
import { runBulkDelete } from './bulk-delete.ts';
import type { GroupDependencies } from './group-dependencies.ts';
import { pauseIn, workOf } from './large-work.ts';
import { type Contention, OptimisticRun } from './optimistic-run.ts';
import { type PendingTransaction, isAwaited } from './pending-transaction.ts';
import { runOnPrimary } from './primary-run.ts';
import type { RunFailure, RunOutcome } from './run-outcome.ts';
import { type RunKind, planRun } from './run-plan.ts';

/** After this many conflicts, a pipeline is split into parts, which are less likely to conflict. */
const DIVISIBLE_ATTEMPTS_MAX = 5;
const ONLY_READS: Contention = {
  attemptsMax: GATEWAY_LIMITS.attemptsMax,
  mayReserve: false,
  onlyReads: true,
};

/** The transactions that are queued for a running group's keys. */
export interface QueuedBehind {
  /** Adds those that wait only for the group to its retry, and returns them. */
  readonly admit: () => readonly PendingTransaction[];
  readonly noteProgress: () => void;
}

export class TransactionGroup {
  readonly #transactions: readonly PendingTransaction[];
  readonly #dependencies: GroupDependencies;
  readonly #queued: QueuedBehind;
  readonly #stopping = new AbortController();
  readonly #options: CallOptions;

  constructor(
    transactions: readonly PendingTransaction[],
    dependencies: GroupDependencies,
    queued: QueuedBehind,
  ) {
    this.#queued = queued;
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
    // With a reservation, they would all wait for one busy key.
    const outcome = await this.#runAsPlanned(this.#transactions, { attemptsMax: 1, mayReserve: false });
    if (outcome === 'done') return true;
    if (outcome.kind === 'split') return false;
    for (const pending of this.#transactions) pending.result.reject(outcome.error);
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
    const outcome = await this.#runAsPlanned(transactions, {
      attemptsMax: attemptsMaxOf(transactions),
      mayReserve: true,
      // By joining a part of the group, queued transactions would overtake the rest.
      admitQueued: given === this.#transactions ? () => this.#admitQueued(transactions) : undefined,
      noteProgress: this.#queued.noteProgress,
    });
    if (outcome === 'done') return;
    if (outcome.kind === 'split' && transactions.length > 1) {
      await this.#runInHalves(transactions.slice(0, transactions.length >> 1));
      return this.#runInHalves(transactions.slice(transactions.length >> 1));
    }
    const { error } = outcome;
    if (error instanceof SplitAndRetry) this.#warnOfLimit(transactions[0]!, error);
    for (const pending of transactions) {
      pending.result.reject(pending.hasWrittenPart ? brokenOff(error) : error);
    }
  }

  #admitQueued(transactions: PendingTransaction[]): void {
    if (!this.#stopping.signal.aborted) transactions.push(...this.#queued.admit());
  }

  async #runAsPlanned(
    transactions: readonly PendingTransaction[],
    contention: Contention,
    declined?: RunKind,
  ): Promise<'done' | RunFailure> {
    const kind = planRun(transactions, this.#dependencies, declined);
    const outcome = await this.#run(kind, transactions, contention);
    if (outcome !== 'declined') return outcome;
    // Nobody joins a declined blind write.
    const next = kind === 'blind' ? { ...contention, admitQueued: undefined } : contention;
    return this.#runAsPlanned(transactions, next, kind);
  }

  #run(
    kind: RunKind,
    transactions: readonly PendingTransaction[],
    contention: Contention,
  ): RunOutcome | Promise<RunOutcome> {
    const dependencies = this.#dependencies;
    switch (kind) {
      case 'halves':
        return { kind: 'split', error: undefined };
      case 'recorded':
        return this.#runRecorded(transactions[0]!, contention);
      case 'blind':
        return runBlindly(transactions, dependencies, this.#options);
      case 'bulk-delete':
        return runBulkDelete(transactions[0]!, dependencies, this.#options, () => {
          transactions[0]!.caller.noteProgress();
          contention.noteProgress?.();
        });
      case 'near-cache':
        return new OptimisticRun(transactions, dependencies, this.#options, ONLY_READS).run();
      case 'primary':
        return runOnPrimary(transactions, dependencies, this.#options);
      case 'optimistic':
        return new OptimisticRun(transactions, dependencies, this.#options, contention).run();
    }
  }

  #runRecorded(pending: PendingTransaction, contention: Contention): Promise<RunOutcome> {
    const { caller, recorder } = pending;
    const options = optionsUntil(this.#dependencies.clock, () => caller.deadlineMs, this.#stopping.signal);
    recorder!.isAttached = true;
    return new OptimisticRun(
      [pending],
      this.#dependencies,
      Object.assign(options, { [RECORDER]: recorder }),
      {
        ...contention,
        admitQueued: undefined,
      },
    ).run();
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
}

function attemptsMaxOf(transactions: readonly PendingTransaction[]): number {
  const isDivisible = transactions.every((pending) => pending.transaction.isDivisible === true);
  return isDivisible ? DIVISIBLE_ATTEMPTS_MAX : GATEWAY_LIMITS.attemptsMax;
}
