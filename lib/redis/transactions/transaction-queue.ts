/**
 * Schedules a gateway's transactions, and groups them into batches.
 *
 * Transactions that write wait in per-key queues, so they neither overtake nor conflict with each other.
 * Those that have waited for the same keys share one read and one batch. Blind writes (which need no read)
 * and writes to a single collection are also batched across keys. Read-only transactions never wait.
 */
import { assert } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import type { Caller } from '../caller.ts';
import { type Words, sizeOfWords } from '../../evaluator/resp/words.ts';
import type { Database } from '../store/database.ts';
import type { Transaction, TransactionResult } from '../../evaluator/run/evaluate.ts';
import { JobGroup } from './job-group.ts';
import { Job } from './job.ts';
import { type KeyClaim, KeyQueues } from './key-queues.ts';
import { ReturningCallers } from './returning-callers.ts';
import type { GroupParts } from './group-parts.ts';
import { SEED_COUNT } from '../../evaluator/view/view.ts';

/**
 * Once a batch of blind writes (writes that need no read) has this size, further transactions start a new
 * batch.
 */
const SHARED_BATCH_BYTES = MIB / 4;
/** Limits how many unrelated collections share a batch, because a conflict on one makes all of them retry. */
const SHARED_COLLECTIONS_MAX = 32;

export class TransactionQueue {
  readonly #parts: GroupParts;
  readonly #keyQueues = new KeyQueues<Job>();
  readonly #returning: ReturningCallers;
  readonly #running = new Map<Job, JobGroup>();
  /** The transactions that may be able to start at the end of this turn of the event loop. */
  readonly #candidates = new Set<Job>();

  constructor(parts: GroupParts) {
    this.#parts = parts;
    this.#returning = new ReturningCallers(parts.clock);
  }

  /**
   * Queues and runs a transaction. @throws SplitAndRetry; the errors of `Caller.wait` and of the client
   * library.
   */
  execute(transaction: Transaction, caller: Caller, database: Database): Promise<TransactionResult> {
    return this.start(transaction, caller, database).result;
  }

  /**
   * Like `execute`, but also returns the pending transaction, so that the caller can inspect its progress.
   */
  start(
    { commands, watched, isDivisible, version, audience }: Transaction,
    caller: Caller,
    database: Database,
  ): { readonly result: Promise<TransactionResult>; readonly job: Readonly<Job> } {
    const seed = Math.floor(this.#parts.random.uniform() * SEED_COUNT);
    const job = new Job(
      {
        commands,
        watched,
        isDivisible,
        version,
        audience,
        seed,
        guardsTouches: caller.recorder !== undefined,
      },
      caller,
      database,
      this.#parts.clock.monotonicMs(),
    );
    job.hasUndeclaredWrites =
      job.hasScript && commands.some((words) => this.#parts.scripts.expectsUndeclaredWrites(words));
    const result = caller.wait(
      () => this.#add(job),
      () => this.#abandon(job),
    );
    return { result, job };
  }

  /**
   * Adds a placeholder for this client's writes. Other clients' later writes to these keys wait until
   * `release`.
   */
  reserve(caller: Caller, claim: KeyClaim): void {
    this.#considerAll(this.#keyQueues.reserve(caller, claim));
  }

  release(caller: Caller): void {
    this.#considerAll(this.#keyQueues.release(caller));
  }

  /** Returns true if a write to these keys may still be applied although its client has stopped waiting. */
  hasAbandoned({ layout, cluster }: Database, keys: Words): boolean {
    const isQueued = this.#keyQueues.hasAbandoned(keys.map((key) => layout.prefix + key));
    return isQueued || cluster.hasGivenUp(keys.map((key) => layout.storedKey(key)));
  }

  /**
   * Waits for the earlier writes of half-closed connections. Call this before a write that bypasses this
   * queue.
   * @throws the errors of `Caller.wait`.
   */
  async waitForReservations(caller: Caller): Promise<void> {
    const ends = this.#keyQueues.reservationsAhead(caller);
    if (ends.length > 0) await caller.wait(() => Promise.all(ends));
  }

  #add(job: Job): Promise<TransactionResult> {
    if (job.mayWrite) this.#keyQueues.add(job);
    if (isEvaluatedWrite(job)) this.#returning.noteArrival(job);
    this.#consider(job);
    return job.result.promise;
  }

  #considerAll(jobs: readonly Job[]): void {
    for (const job of jobs) this.#consider(job);
  }

  #consider(job: Job): void {
    if (this.#candidates.size === 0) this.#parts.clock.defer(() => this.#startCandidates());
    this.#candidates.add(job);
  }

  #startCandidates(): void {
    const unrelated: Job[] = [];
    let blind: Job[] = [];
    let blindBytes = 0;
    for (const candidate of this.#candidates) {
      this.#candidates.delete(candidate);
      const jobs = candidate.mayWrite ? this.#keyQueues.startGroup(candidate) : [candidate];
      for (const job of jobs) this.#candidates.delete(job);
      if (jobs.some((job) => job.blindWrites === undefined)) {
        const mayShareBatch = jobs.length === 1 && candidate.recorder === undefined;
        if (mayShareBatch && candidate.writesOneCollection) unrelated.push(candidate);
        else void this.#run(jobs);
        continue;
      }
      blind.push(...jobs);
      for (const { transaction } of jobs) {
        for (const words of transaction.commands) blindBytes += sizeOfWords(words);
      }
      if (blindBytes < SHARED_BATCH_BYTES) continue;
      void this.#run(blind);
      blind = [];
      blindBytes = 0;
    }
    if (blind.length > 0) void this.#run(blind);
    if (unrelated.length === 0) return;
    for (const jobs of Map.groupBy(unrelated, (job) => job.database).values()) {
      while (jobs.length > 0) void this.#runUnrelated(jobs.splice(0, SHARED_COLLECTIONS_MAX));
    }
  }

  /**
   * Tries transactions on unrelated keys as one batch. After a conflict or a rejection, each runs separately,
   * so that one busy key does not delay the others.
   */
  async #runUnrelated(jobs: Job[]): Promise<void> {
    const isDone = jobs.length > 1 && (await this.#groupOf(jobs).tryTogether());
    for (const job of jobs) {
      if (isDone) this.#remove(job);
      else void this.#run([job]);
    }
  }

  async #run(jobs: Job[]): Promise<void> {
    const { clock } = this.#parts;
    const startMs = clock.monotonicMs();
    await this.#groupOf(jobs).run();
    const release = (): void => jobs.forEach((job) => this.#remove(job));
    if (!jobs.some(isEvaluatedWrite)) return release();
    const waitingCount = this.#keyQueues.waitingBehind(jobs).length;
    this.#returning.hold(jobs, waitingCount, clock.monotonicMs() - startMs, release);
  }

  #groupOf(jobs: Job[]): JobGroup {
    const admit = (): Job[] => {
      const followers = this.#keyQueues.extendGroup(jobs);
      for (const job of followers) {
        this.#candidates.delete(job);
        this.#running.set(job, group);
      }
      jobs.push(...followers);
      return followers;
    };
    const noteProgress = (): void => {
      for (const { caller } of this.#keyQueues.waitingBehind(jobs)) caller.noteProgress();
    };
    const group = new JobGroup(jobs, this.#parts, { admit, noteProgress });
    for (const job of jobs) this.#running.set(job, group);
    return group;
  }

  /**
   * Handles a client that has timed out or disconnected, and returns whether its transaction may have
   * written. A queued transaction is removed immediately, so that unwanted work never piles up. A running
   * transaction stays in the key queues until its group finishes.
   */
  #abandon(job: Job): boolean {
    job.isAbandoned = true;
    const group = this.#running.get(job);
    if (group !== undefined) group.stopIfAbandoned();
    else if (!job.isRunning) this.#remove(job);
    if (group !== undefined && job.mayWrite && job.mayHaveWritten) this.#keyQueues.noteAbandoned(job);
    assert(
      job.isRunning || !job.mayHaveWritten || !job.mayWrite,
      'only a job that has started can have written',
    );
    return job.mayHaveWritten || job.hasWrittenPart;
  }

  #remove(job: Job): void {
    this.#running.delete(job);
    this.#candidates.delete(job);
    if (job.mayWrite) this.#considerAll(this.#keyQueues.remove(job));
  }
}

/**
 * Returns true for a write that needs a read. Only those are worth delaying: blind writes are batched anyway.
 */
function isEvaluatedWrite(job: Job): boolean {
  return job.mayWrite && job.blindWrites === undefined;
}
