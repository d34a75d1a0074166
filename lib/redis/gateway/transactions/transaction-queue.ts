/**
 * Decides when a gateway's transactions run, and which of them share a request. Writes wait in per-key queues
 * (key-queues.ts, which also explains placeholders). Reads never wait.
 *
 * These transactions run together:
 * - Those that have waited for the same keys.
 * - Blind writes, which need no read, even of different keys.
 * - Those that each write one collection, such as HSETs of different hashes.
 * - Those that each run the same script on a few keys, such as a rate limiter's for different users.
 */
import { assert } from '../../../base/errors.ts';
import { MIB } from '../../../base/limits.ts';
import type { Caller } from '../caller.ts';
import { type Argv, sizeOfArgv } from '../../evaluator/resp/argv.ts';
import type { Database } from '../store/database.ts';
import type { Transaction, TransactionResult } from '../../evaluator/run/evaluate.ts';
import { TransactionGroup } from './transaction-group.ts';
import { PendingTransaction } from './pending-transaction.ts';
import { type KeyClaim, KeyQueues } from './key-queues.ts';
import { ReturningCallers } from './returning-callers.ts';
import type { GroupDependencies } from './group-dependencies.ts';
import { SEED_COUNT } from '../../evaluator/view/view.ts';

/** A batch of blind writes is full at this size. */
const SHARED_BATCH_BYTES = MIB / 4;
/** Limits how many unrelated transactions share a batch, because a conflict on one makes all of them retry. */
const UNRELATED_MAX = 32;
/** A group reports progress after each request, but finding who waits behind it takes a lookup for each key. */
const PROGRESS_INTERVAL_MS = 100;

export class TransactionQueue {
  readonly #dependencies: GroupDependencies;
  readonly #keyQueues = new KeyQueues<PendingTransaction>();
  readonly #returning: ReturningCallers;
  readonly #running = new Map<PendingTransaction, TransactionGroup>();
  /** The new or unblocked transactions, which may start at the end of this turn of the event loop. */
  readonly #candidates = new Set<PendingTransaction>();

  constructor(dependencies: GroupDependencies) {
    this.#dependencies = dependencies;
    this.#returning = new ReturningCallers(dependencies.clock);
  }

  /**
   * Queues and runs a transaction.
   * @throws SplitAndRetry if it exceeds a limit; the errors of `Caller.wait` and of the client library.
   */
  execute(transaction: Transaction, caller: Caller, database: Database): Promise<TransactionResult> {
    return this.start(transaction, caller, database).result;
  }

  /**
   * Like `execute`, but also returns the pending transaction, so that the caller can inspect its progress.
   */
  start(
    { commands, watched, isDivisible, version, subscriberCounts }: Transaction,
    caller: Caller,
    database: Database,
  ): { readonly result: Promise<TransactionResult>; readonly pending: Readonly<PendingTransaction> } {
    const seed = Math.floor(this.#dependencies.random.uniform() * SEED_COUNT);
    const pending = new PendingTransaction(
      {
        commands,
        watched,
        isDivisible,
        version,
        subscriberCounts,
        seed,
        guardsTouches: caller.recorder !== undefined,
      },
      caller,
      database,
      this.#dependencies.clock.monotonicMs(),
    );
    pending.hasUndeclaredWrites =
      pending.hasScript && commands.some((argv) => this.#dependencies.scripts.expectsUndeclaredWrites(argv));
    const result = caller.wait(
      () => this.#add(pending),
      () => this.#abandon(pending),
    );
    return { result, pending };
  }

  /** Makes other clients' later writes to the claimed keys wait until `release`. */
  setPlaceholder(caller: Caller, claim: KeyClaim): void {
    this.#considerAll(this.#keyQueues.setPlaceholder(caller, claim));
  }

  release(caller: Caller): void {
    this.#considerAll(this.#keyQueues.release(caller));
  }

  /** Returns true if a write to these keys may still be applied although its client has stopped waiting. */
  hasAbandoned({ layout, cluster }: Database, keys: Argv): boolean {
    const isQueued = this.#keyQueues.hasAbandoned(keys.map((key) => layout.prefix + key));
    return isQueued || cluster.hasGivenUp(keys.map((key) => layout.storedKey(key)));
  }

  /**
   * Call this before a write that bypasses the queue, such as FLUSHDB.
   * @throws the errors of `Caller.wait`.
   */
  async waitForPlaceholders(caller: Caller): Promise<void> {
    const ends = this.#keyQueues.placeholdersAhead(caller);
    if (ends.length > 0) await caller.wait(() => Promise.all(ends));
  }

  #add(pending: PendingTransaction): Promise<TransactionResult> {
    if (pending.mayWrite) this.#keyQueues.add(pending);
    if (isEvaluatedWrite(pending)) this.#returning.noteArrival(pending);
    this.#consider(pending);
    return pending.result.promise;
  }

  #considerAll(transactions: readonly PendingTransaction[]): void {
    for (const pending of transactions) this.#consider(pending);
  }

  #consider(pending: PendingTransaction): void {
    if (this.#candidates.size === 0) this.#dependencies.clock.defer(() => this.#startCandidates());
    this.#candidates.add(pending);
  }

  #startCandidates(): void {
    const unrelated: PendingTransaction[] = [];
    let blind: PendingTransaction[] = [];
    let blindBytes = 0;
    for (const candidate of this.#candidates) {
      this.#candidates.delete(candidate);
      const transactions = candidate.mayWrite ? this.#keyQueues.startGroup(candidate) : [candidate];
      for (const pending of transactions) this.#candidates.delete(pending);
      if (transactions.some((pending) => pending.blindWrites === undefined)) {
        if (transactions.length === 1 && candidate.sharedKind !== undefined) unrelated.push(candidate);
        else void this.#run(transactions);
        continue;
      }
      blind.push(...transactions);
      for (const { transaction } of transactions) {
        for (const argv of transaction.commands) blindBytes += sizeOfArgv(argv);
      }
      if (blindBytes < SHARED_BATCH_BYTES) continue;
      void this.#run(blind);
      blind = [];
      blindBytes = 0;
    }
    if (blind.length > 0) void this.#run(blind);
    if (unrelated.length === 0) return;
    for (const ofDatabase of Map.groupBy(unrelated, (pending) => pending.database).values()) {
      for (const ofKind of Map.groupBy(ofDatabase, (pending) => pending.sharedKind).values()) {
        while (ofKind.length > 0) void this.#runUnrelated(ofKind.splice(0, UNRELATED_MAX));
      }
    }
  }

  /**
   * Tries once to commit transactions without common keys together. After a failure they run separately, so
   * that conflicts on one key don't delay the others.
   */
  async #runUnrelated(transactions: PendingTransaction[]): Promise<void> {
    const isDone = transactions.length > 1 && (await this.#groupOf(transactions).tryTogether());
    for (const pending of transactions) {
      if (isDone) this.#remove(pending);
      else void this.#run([pending]);
    }
  }

  async #run(transactions: PendingTransaction[]): Promise<void> {
    const { clock } = this.#dependencies;
    const startMs = clock.monotonicMs();
    await this.#groupOf(transactions).run();
    const release = (): void => transactions.forEach((pending) => this.#remove(pending));
    if (!transactions.some(isEvaluatedWrite)) return release();
    const waitingCount = this.#keyQueues.waitingBehind(transactions).length;
    this.#returning.hold(transactions, waitingCount, clock.monotonicMs() - startMs, release);
  }

  #groupOf(transactions: PendingTransaction[]): TransactionGroup {
    const admit = (): PendingTransaction[] => {
      const added = this.#keyQueues.extendGroup(transactions);
      for (const pending of added) {
        this.#candidates.delete(pending);
        this.#running.set(pending, group);
      }
      transactions.push(...added);
      return added;
    };
    const { clock } = this.#dependencies;
    let notedMs = -Infinity;
    const noteProgress = (): void => {
      if (clock.monotonicMs() - notedMs < PROGRESS_INTERVAL_MS) return;
      for (const { caller } of this.#keyQueues.waitingBehind(transactions)) caller.noteProgress();
      notedMs = clock.monotonicMs();
    };
    const group = new TransactionGroup(transactions, this.#dependencies, { admit, noteProgress });
    for (const pending of transactions) this.#running.set(pending, group);
    return group;
  }

  /**
   * Returns true if the transaction may have written. One that has not started is removed at once, so that
   * unwanted work never piles up. A running one keeps its keys until it ends.
   */
  #abandon(pending: PendingTransaction): boolean {
    pending.isAbandoned = true;
    const group = this.#running.get(pending);
    if (group !== undefined) group.stopIfAbandoned();
    else if (!pending.isRunning) this.#remove(pending);
    if (group !== undefined && pending.mayWrite && pending.mayHaveWritten) {
      this.#keyQueues.noteAbandoned(pending);
    }
    assert(
      pending.isRunning || !pending.mayHaveWritten || !pending.mayWrite,
      'only a transaction that has started can have written',
    );
    return pending.mayHaveWritten || pending.hasWrittenPart;
  }

  #remove(pending: PendingTransaction): void {
    this.#running.delete(pending);
    this.#candidates.delete(pending);
    if (pending.mayWrite) this.#considerAll(this.#keyQueues.remove(pending));
  }
}

/** Only writes that read are worth delaying for a larger batch. Blind writes are batched anyway. */
function isEvaluatedWrite(pending: PendingTransaction): boolean {
  return pending.mayWrite && pending.blindWrites === undefined;
}
