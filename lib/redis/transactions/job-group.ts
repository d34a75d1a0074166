/** Runs jobs as one batch: at once if all their writes are blind, and otherwise on the primary or in an `OptimisticRun`. */
import { refusalOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { type CallOptions, isShiplogError } from '../../client/index.ts';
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
import { type Job, isAwaited, mayFill, roleOf, sendFor } from './job.ts';
import type { GroupParts } from './group-parts.ts';
import { pauseIn, workOf } from './large-work.ts';
import { OptimisticRun } from './optimistic-run.ts';
import { runOnPrimary } from './primary-run.ts';

/** Commands that need not be atomic are split after this many conflicts. */
const DIVISIBLE_ATTEMPTS_MAX = 5;

/** The jobs that have queued behind a group. */
export interface Followers {
  /** Adds those that wait only for the group to its jobs, and returns them. */
  readonly admit: () => readonly Job[];
  readonly noteProgress: () => void;
}

export class JobGroup {
  readonly #jobs: readonly Job[];
  readonly #parts: GroupParts;
  readonly #followers: Followers;
  readonly #stopping = new AbortController();
  readonly #options: CallOptions;

  constructor(jobs: readonly Job[], parts: GroupParts, followers: Followers) {
    this.#followers = followers;
    this.#jobs = jobs;
    this.#parts = parts;
    const deadlineMs = (): number => Math.max(...jobs.map(({ caller }) => caller.deadlineMs));
    this.#options = optionsUntil(parts.clock, deadlineMs, this.#stopping.signal);
  }

  /** Gives each job its result or its error. Never rejects. */
  run(): Promise<void> {
    return this.#runInHalves(this.#jobs);
  }

  /**
   * Makes one attempt for jobs on unrelated keys. Never rejects.
   * @returns false if nothing was written, and each job has to run by itself.
   */
  async tryTogether(): Promise<boolean> {
    try {
      if (await this.#tryPrimary(this.#jobs)) return true;
      await new OptimisticRun(this.#jobs, this.#parts, this.#options, { attemptsMax: 1 }).run();
    } catch (error) {
      if (mayBeOneJobsFault(error)) return false;
      for (const job of this.#jobs) job.result.reject(error);
    }
    return true;
  }

  /** Sends no further request if no caller waits any more. A request that has left gets a moment to finish. */
  stopIfAbandoned(): void {
    if (this.#jobs.every((job) => job.isAbandoned)) this.#stopping.abort();
  }

  /** Jobs that are refused together are halved, so that only the job at fault fails. */
  async #runInHalves(given: readonly Job[]): Promise<void> {
    const pausing = pauseIn(this.#parts.clock, workOf(given));
    if (pausing !== undefined) await pausing;
    const jobs = given.filter(isAwaited);
    if (jobs.length === 0) return;
    const isRecorded = jobs.some((job) => job.recorder !== undefined);
    // A shared batch would not show which client has written a key.
    if (isRecorded && jobs.length > 1) return this.#runEachHalf(jobs);
    try {
      if (isRecorded) return await this.#runRecorded(jobs[0]!);
      const isBlind = jobs.every((job) => job.blindWrites !== undefined);
      await (isBlind ? this.#runBlindly(jobs) : this.#runOnView(jobs, given === this.#jobs));
    } catch (error) {
      if (jobs.length > 1 && mayBeOneJobsFault(error)) {
        await this.#runEachHalf(jobs);
      } else {
        if (error instanceof SplitAndRetry) this.#warnOfLimit(jobs[0]!, error);
        for (const job of jobs) job.result.reject(job.hasWrittenPart ? brokenOff(error) : error);
      }
    }
  }

  async #runEachHalf(jobs: readonly Job[]): Promise<void> {
    await this.#runInHalves(jobs.slice(0, jobs.length >> 1));
    await this.#runInHalves(jobs.slice(jobs.length >> 1));
  }

  /** The gateway commits such a job itself, because the primary does not report the versions that it replaces. */
  async #runRecorded(job: Job): Promise<void> {
    const { caller, recorder } = job;
    const options = optionsUntil(this.#parts.clock, () => caller.deadlineMs, this.#stopping.signal);
    recorder!.isAttached = true;
    await new OptimisticRun([job], this.#parts, Object.assign(options, { [RECORDER]: recorder }), {
      attemptsMax: attemptsMaxOf([job]),
      // The job takes turns on a busy key, but stays alone.
      admitFollowers: () => {},
      noteProgress: this.#followers.noteProgress,
    }).run();
  }

  /** The caller of a divisible transaction splits it, so that no client meets the limit. */
  #warnOfLimit({ transaction: { commands, isDivisible } }: Job, { message }: SplitAndRetry): void {
    const warning = isDivisible ? undefined : limitWarning(commands, message);
    // The figures of a backlog change with each call, so they don't make a warning new.
    if (warning !== undefined) this.#parts.warn(warning, warning.replaceAll(/ \d+ /g, ' '));
  }

  async #runBlindly(jobs: Job[]): Promise<void> {
    // These loops cost a fraction of `flat`, and every SET comes through here.
    const operations: Operation[] = [];
    const messages: Message[] = [];
    for (const { blindWrites, database } of jobs) {
      for (const own of blindWrites!) {
        for (const write of own) {
          if (write.kind === 'publish') messages.push({ channel: write.key, payload: write.value });
          else operations.push(blindOperation(database.layout, write));
        }
      }
    }
    const { cluster } = this.#parts;
    for (const operation of cluster.channels.operationsOf(messages)) operations.push(operation);
    const first = operations[0]!;
    // Blind writes store no job, so only a declared worker's role matters. Only a batch can carry it.
    const role = roleOf(jobs) === 'declared' ? 'declared' : undefined;
    const maySendAlone = operations.length === 1 && role === undefined;
    try {
      // A node refuses an oversized set in the middle of its upload, which could look like a lost connection.
      if (maySendAlone && 'set' in first && first.value.length <= LIMITS.valueBytesMax) {
        await sendFor(jobs, () => cluster.set(first.set, first.value, first.ttl, this.#options));
        return jobs[0]!.result.resolve([OK]);
      }
      const { results } = await sendFor(jobs, () =>
        cluster.write(operations, this.#options, { mayFill: mayFill(jobs), role }),
      );
      let end = 0;
      for (const job of jobs) {
        const replies = job.blindWrites!.map((own) => {
          if (own[0]!.kind === 'publish') return 0;
          end += own.length;
          return blindReply(own, results.slice(end - own.length, end));
        });
        job.result.resolve(replies);
      }
    } catch (error) {
      if (jobs.length > 1 || !maySucceedOnView(jobs[0]!, error)) throw error;
      await pauseIn(this.#parts.clock, workOf(jobs));
      await this.#runOnView(jobs, false);
    }
  }

  /**
   * Lets the primary decide jobs that may write. If their keys are read often and seldom written, the jobs probably
   * write nothing, as a SET NX of an existing key does, so they first try the near cache.
   * @returns false if the gateway has to commit the jobs itself.
   */
  async #tryPrimary(jobs: readonly Job[]): Promise<boolean> {
    const { nearCache, primaryRoute } = this.#parts.cluster;
    if (jobs.every(({ transaction }) => this.#parts.dataReturns.expects(transaction))) return false;
    // The primary does not report which keys a script has read.
    if (jobs.some((job) => job.hasScript && job.caller.onScriptReads !== undefined)) return false;
    if (this.#parts.scriptBatchKeys !== undefined && jobs.some((job) => job.hasScript)) return false;
    if (!(await primaryRoute.isOpen())) return false;
    const isQuiet = ({ keys, database }: Job): boolean =>
      keys.length > 0 && keys.every((key) => nearCache?.wants(database.layout.storedKey(key)) === true);
    if (jobs.every(isQuiet)) {
      const contention = { attemptsMax: GATEWAY_LIMITS.attemptsMax, onlyReads: true };
      if (await new OptimisticRun(jobs, this.#parts, this.#options, contention).run()) return true;
    }
    return runOnPrimary(jobs, this.#parts, this.#options);
  }

  /**
   * Only the whole group can grow, because a follower must not overtake the jobs of a later half. A group that all its
   * callers have left sends no further request, so it takes no follower either.
   */
  async #runOnView(jobs: Job[], isWholeGroup: boolean): Promise<void> {
    if (jobs[0]!.mayWrite && (await this.#tryPrimary(jobs))) return;
    const admitFollowers = (): void => {
      if (isWholeGroup && !this.#stopping.signal.aborted) jobs.push(...this.#followers.admit());
    };
    await new OptimisticRun(jobs, this.#parts, this.#options, {
      attemptsMax: attemptsMaxOf(jobs),
      admitFollowers,
      noteProgress: this.#followers.noteProgress,
    }).run();
  }
}

function attemptsMaxOf(jobs: readonly Job[]): number {
  const isDivisible = jobs.every((job) => job.transaction.isDivisible === true);
  return isDivisible ? DIVISIBLE_ATTEMPTS_MAX : GATEWAY_LIMITS.attemptsMax;
}

function mayBeOneJobsFault(error: unknown): boolean {
  return error instanceof SplitAndRetry || refusalOf(error) !== undefined;
}

/**
 * A view words the error of a counter, and reaches the lowest 64-bit integer, which a node's counters lack. It also
 * merges the writes of a key, which may make them fit a batch.
 */
function maySucceedOnView({ transaction }: Job, error: unknown): boolean {
  if (error instanceof SplitAndRetry) return transaction.isDivisible !== true;
  return isShiplogError(error, 'not-a-number') || isShiplogError(error, 'out-of-range');
}
