/**
 * Runs transactions whose outcome the gateway must learn even if the client disconnects, because a job could
 * otherwise be lost:
 * - The non-blocking attempts of blocked commands.
 * - The pushes that put undelivered elements back.
 * - Task notes (task-note.ts).
 */
import { refusalOf } from '../../../base/errors.ts';
import { loggedMessage } from '../../../env/observe/logged-key.ts';
import { type ShiplogError, isShiplogError } from '../../../client/index.ts';
import { type Clock, sleep } from '../../../env/time/clock.ts';
import { type Reply, ReplyError, isErrorReply } from '../../evaluator/resp/reply.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { Transaction } from '../../evaluator/run/evaluate.ts';
import type { QueueRole } from '../../protocol/redis-document.ts';
import { Caller, isUnknownOutcome } from '../caller.ts';
import type { GatewayStats } from '../observe/gateway-stats.ts';
import type { Database } from '../store/database.ts';
import type { TransactionQueue } from '../transactions/transaction-queue.ts';

export interface FollowDependencies {
  readonly clock: Clock;
  readonly queue: TransactionQueue;
  readonly stats: GatewayStats;
  readonly warn: (message: string) => void;
}

export interface FollowedCall {
  /** Rejects with the errors of `TransactionQueue.execute`. */
  readonly replies: Promise<Reply[]>;
  /** Cancels the transaction, unless it may have written: its reply could then hold a popped element. */
  readonly withdraw: () => void;
}

/** How long an unanswered write is resent. Idempotency records last much longer, so it applies only once. */
const FOLLOW_MS = 3_600_000;
const RETRY_MS = 1_000;

export class FollowedCalls {
  readonly #dependencies: FollowDependencies;
  readonly #callers = new Set<Caller>();
  /** The unfinished work of `putBack` and `insist`. */
  readonly #pending = new Set<Promise<unknown>>();
  #hasGivenUp = false;

  constructor(dependencies: FollowDependencies) {
    this.#dependencies = dependencies;
  }

  start(transaction: Transaction, database: Database, role: QueueRole = 'worker'): FollowedCall {
    const { clock, queue } = this.#dependencies;
    const caller = new Caller(clock, FOLLOW_MS, () => {});
    caller.role = role;
    caller.noteProgress();
    this.#callers.add(caller);
    const { result, pending } = queue.start(transaction, caller, database);
    const replies = result
      .then(
        (given) => given!,
        (error: unknown) => {
          if (pending.mayWrite && isUnknownOutcome(error)) this.#noteLoss(error);
          throw error;
        },
      )
      .finally(() => {
        caller.hangUp();
        this.#callers.delete(caller);
      });
    const withdraw = (): void => {
      if (!pending.mayHaveWritten) caller.hangUp();
    };
    return { replies, withdraw };
  }

  /**
   * Starts, in order, the commands that put undelivered elements back, and retries those that fail. Resolves
   * after their first attempts: later pops wait for this, and a retry may need those pops to free space.
   */
  putBack(undos: readonly Argv[], database: Database): Promise<unknown> {
    const firstCalls = undos.map((argv) => {
      const call = this.start({ commands: [argv] }, database);
      this.#track(this.#return(call, argv, database));
      return call.replies;
    });
    return Promise.allSettled(firstCalls);
  }

  /**
   * Runs a task note, and retries it for up to `FOLLOW_MS` during an outage or a lack of space.
   * @throws the last error if it is permanent, the outcome is unknown, the time is up, or the gateway stops.
   */
  insist(transaction: Transaction, database: Database, role: QueueRole): Promise<Reply[]> {
    const replies = this.#repeat(transaction, database, role);
    this.#track(replies.catch(() => {}));
    return replies;
  }

  /** Waits for the pending writes, and cancels all calls after `timeoutMs`. */
  async close(timeoutMs: number): Promise<void> {
    const timer = this.#dependencies.clock.setTimer(timeoutMs, () => {
      this.#hasGivenUp = true;
      for (const caller of this.#callers) caller.hangUp();
    });
    while (this.#pending.size > 0) await Promise.all(this.#pending);
    timer.cancel();
  }

  #track(work: Promise<unknown>): void {
    this.#pending.add(work);
    void work.then(() => this.#pending.delete(work));
  }

  async #repeat(transaction: Transaction, database: Database, role: QueueRole): Promise<Reply[]> {
    const { clock, warn } = this.#dependencies;
    const endMs = clock.monotonicMs() + FOLLOW_MS;
    for (;;) {
      try {
        return await this.start(transaction, database, role).replies;
      } catch (error) {
        if (isRefusal(error) || isUnknownOutcome(error)) throw error;
        warn(`a worker can't note its task yet: ${loggedMessage(error)}`);
        await sleep(clock, RETRY_MS);
        if (!this.#hasGivenUp && clock.monotonicMs() < endMs) continue;
        this.#noteLoss(error);
        throw error;
      }
    }
  }

  /**
   * Awaits the `first` attempt to put an element back, and retries `argv` if it fails. Only the gateway's
   * stop bounds the retries, because giving up loses a job.
   */
  async #return(first: FollowedCall, argv: Argv, database: Database): Promise<void> {
    const { clock, stats, warn } = this.#dependencies;
    for (let call = first; ; call = this.start({ commands: [argv] }, database)) {
      try {
        const [reply] = await call.replies;
        if (isErrorReply(reply!)) return this.#noteLoss(reply.error);
        stats.counts.returnedElements += 1;
        return;
      } catch (error) {
        if (isUnknownOutcome(error)) return;
        warn(`an element whose client has left can't go back yet: ${loggedMessage(error)}`);
        await sleep(clock, RETRY_MS);
        if (this.#hasGivenUp) return this.#noteLoss('the gateway has stopped');
      }
    }
  }

  #noteLoss(cause: unknown): void {
    this.#dependencies.stats.counts.lostElements += 1;
    this.#dependencies.warn(
      `an element that a blocked command has taken may be lost: ${loggedMessage(cause)}`,
    );
  }
}

/** Returns true for a permanent error. Other errors, including a full disk or quota, are worth retrying. */
export function isRefusal(error: unknown): boolean {
  if (isShiplogError(error)) return refusalOf(error) === 'request' || error.code === 'bad-config';
  if (error instanceof SplitAndRetry) return !error.message.startsWith('TRYAGAIN');
  return !(error instanceof ReplyError);
}

export function lacksSpace(error: unknown): error is ShiplogError {
  return refusalOf(error) === 'space';
}
