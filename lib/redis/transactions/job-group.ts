/**
 * Runs a group of pending transactions as one batch. If all are blind writes, which need no read, they are
 * sent directly. Otherwise the primary evaluates them, or the gateway does in an `OptimisticRun`.
 */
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

/** The transactions that are queued behind a running group. */
export interface Followers {
  /** Moves the transactions that wait only for this group into the group, and returns them. */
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

  /** Runs the group, and resolves or rejects the result of each transaction. Never rejects. */
  run(): Promise<void> {
    return this.#runInHalves(this.#jobs);
  }

  /**
   * Tries once to commit transactions on unrelated keys together. Never rejects.
   * @returns false if nothing was written, and each transaction has to run separately.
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

  /**
   * Stops the group if all its clients have stopped waiting. A request in flight gets a short time to finish.
   */
  stopIfAbandoned(): void {
    if (this.#jobs.every((job) => job.isAbandoned)) this.#stopping.abort();
  }

  /**
   * Runs the transactions. If they are rejected together, it bisects them so that only the offending one
   * fails.
   */
  async #runInHalves(given: readonly Job[]): Promise<void> {
    const pausing = pauseIn(this.#parts.clock, workOf(given));
    if (pausing !== undefined) await pausing;
    const jobs = given.filter(isAwaited);
    if (jobs.length === 0) return;
    const isRecorded = jobs.some((job) => job.recorder !== undefined);
    // NOLOOP tracking needs to know which client wrote each key, so these transactions can't share a batch.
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

  /**
   * Runs the transaction of a NOLOOP tracking client in the gateway. Tracking needs the versions that the
   * writes replace, which the primary does not report when it evaluates commands.
   */
  async #runRecorded(job: Job): Promise<void> {
    const { caller, recorder } = job;
    const options = optionsUntil(this.#parts.clock, () => caller.deadlineMs, this.#stopping.signal);
    recorder!.isAttached = true;
    await new OptimisticRun([job], this.#parts, Object.assign(options, { [RECORDER]: recorder }), {
      attemptsMax: attemptsMaxOf([job]),
      // An empty callback enables key reservations without letting other transactions join.
      admitFollowers: () => {},
      noteProgress: this.#followers.noteProgress,
    }).run();
  }

  /**
   * Logs that a transaction exceeded a limit, unless it is a pipeline, which is split and retried
   * automatically.
   */
  #warnOfLimit({ transaction: { commands, isDivisible } }: Job, { message }: SplitAndRetry): void {
    const warning = isDivisible ? undefined : limitWarning(commands, message);
    // Deduplicate warnings without their numbers, which differ from call to call.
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
    // Blind writes never enqueue a job, so the role matters only if the client has logged in as a worker. A
    // single-set request can't carry a role, so that client's writes always go in a batch.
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
   * Has the primary evaluate transactions that may write. If their keys are read often and rarely written,
   * they probably write nothing (like SET NX on an existing key), so the near cache is tried first.
   * @returns false if the gateway has to commit the transactions itself.
   */
  async #tryPrimary(jobs: readonly Job[]): Promise<boolean> {
    const { nearCache, primaryRoute } = this.#parts.cluster;
    if (jobs.every(({ transaction }) => this.#parts.dataReturns.expects(transaction))) return false;
    // Client tracking needs the keys that a script has read, and the primary does not report them.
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
   * Evaluates transactions on the primary if possible, and otherwise in the gateway. Queued transactions may
   * join a retry, with two exceptions: in a bisected group they would overtake the second half, and a stopped
   * group sends no more requests.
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
 * Returns true if a failed blind write should be retried through the evaluator. The evaluator produces
 * Redis's error messages for counters, and supports the lowest 64-bit integer, which a node's counters don't.
 * It also merges writes to the same key, which may make them fit into a batch.
 */
function maySucceedOnView({ transaction }: Job, error: unknown): boolean {
  if (error instanceof SplitAndRetry) return transaction.isDivisible !== true;
  return isShiplogError(error, 'not-a-number') || isShiplogError(error, 'out-of-range');
}
