/**
 * Runs the looks of blocked clients, and the commands that undo or note their pops. These calls belong to the gateway,
 * not to a connection: once one is sent, it is followed until its outcome is known, even if its client has left.
 */
import { messageOf, refusalOf } from '../../base/errors.ts';
import { type ShiplogError, isShiplogError } from '../../client/index.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import { type Reply, ReplyError, isErrorReply } from '../../evaluator/resp/reply.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';
import type { Words } from '../../evaluator/resp/words.ts';
import type { Transaction } from '../../evaluator/run/evaluate.ts';
import type { QueueRole } from '../../protocol/redis-document.ts';
import { Caller, isUnknownOutcome } from '../caller.ts';
import type { GatewayStats } from '../observe/gateway-stats.ts';
import type { Database } from '../store/database.ts';
import type { TransactionQueue } from '../transactions/transaction-queue.ts';

export interface FollowParts {
  readonly clock: Clock;
  readonly queue: TransactionQueue;
  readonly stats: GatewayStats;
  readonly warn: (message: string) => void;
}

export interface FollowedCall {
  /** @throws the errors of `TransactionQueue.execute`. */
  readonly replies: Promise<Reply[]>;
  /** Ends the call unless it may have written. */
  readonly withdraw: () => void;
}

/** Nodes remember the outcome of a request for much longer. */
const FOLLOW_MS = 3_600_000;
const RETRY_MS = 1_000;

export class FollowedCalls {
  readonly #parts: FollowParts;
  readonly #callers = new Set<Caller>();
  /** The calls and returns that have not ended. */
  readonly #pending = new Set<Promise<unknown>>();
  #hasGivenUp = false;

  constructor(parts: FollowParts) {
    this.#parts = parts;
  }

  start(transaction: Transaction, database: Database, role: QueueRole = 'worker'): FollowedCall {
    const { clock, queue } = this.#parts;
    const caller = new Caller(clock, FOLLOW_MS, () => {});
    caller.role = role;
    caller.noteProgress();
    this.#callers.add(caller);
    const { result, job } = queue.start(transaction, caller, database);
    const replies = result
      .then(
        (given) => given!,
        (error: unknown) => {
          if (job.mayWrite && isUnknownOutcome(error)) this.#noteLoss(error);
          throw error;
        },
      )
      .finally(() => {
        caller.hangUp();
        this.#callers.delete(caller);
      });
    const withdraw = (): void => {
      if (!job.mayHaveWritten) caller.hangUp();
    };
    return { replies, withdraw };
  }

  /**
   * Runs commands that undo pops, in this order, until the cluster takes them.
   * @returns a promise for their first attempt. Workers must not wait any longer, because only they may make room.
   */
  putBack(undos: readonly Words[], database: Database): Promise<unknown> {
    const firstCalls = undos.map((words) => {
      const call = this.start({ commands: [words] }, database);
      this.#track(this.#return(call, words, database));
      return call.replies;
    });
    return Promise.allSettled(firstCalls);
  }

  /**
   * Runs a transaction whose failure would lose an element. It outlasts an outage, a full disk and a full quota.
   * @throws the error of the last attempt, if it is a refusal, or if an hour has passed or the gateway has stopped.
   */
  insist(transaction: Transaction, database: Database, role: QueueRole): Promise<Reply[]> {
    const replies = this.#repeat(transaction, database, role);
    this.#track(replies.catch(() => {}));
    return replies;
  }

  /** Waits until no member is on its way back, but at most for this time. */
  async close(timeoutMs: number): Promise<void> {
    const timer = this.#parts.clock.setTimer(timeoutMs, () => {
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
    const { clock, warn } = this.#parts;
    const endMs = clock.monotonicMs() + FOLLOW_MS;
    for (;;) {
      try {
        return await this.start(transaction, database, role).replies;
      } catch (error) {
        if (isRefusal(error) || isUnknownOutcome(error)) throw error;
        warn(`a worker can't note its task yet: ${messageOf(error)}`);
        await sleep(clock, RETRY_MS);
        if (!this.#hasGivenUp && clock.monotonicMs() < endMs) continue;
        this.#noteLoss(error);
        throw error;
      }
    }
  }

  /** Tries until the cluster takes the command, for instance after an outage or a full quota. */
  async #return(first: FollowedCall, words: Words, database: Database): Promise<void> {
    const { clock, stats, warn } = this.#parts;
    for (let call = first; ; call = this.start({ commands: [words] }, database)) {
      try {
        const [reply] = await call.replies;
        if (isErrorReply(reply!)) return this.#noteLoss(reply.error);
        stats.counts.returnedElements += 1;
        return;
      } catch (error) {
        if (isUnknownOutcome(error)) return;
        warn(`an element whose client has left can't go back yet: ${messageOf(error)}`);
        await sleep(clock, RETRY_MS);
        if (this.#hasGivenUp) return this.#noteLoss('the gateway has stopped');
      }
    }
  }

  #noteLoss(cause: unknown): void {
    this.#parts.stats.counts.lostElements += 1;
    this.#parts.warn(`an element that a blocked command has taken may be lost: ${messageOf(cause)}`);
  }
}

/** Returns true for an error that no wait will mend. A worker outlives all others, also a full disk or quota. */
export function isRefusal(error: unknown): boolean {
  if (isShiplogError(error)) return refusalOf(error) === 'request' || error.code === 'bad-config';
  if (error instanceof SplitAndRetry) return !error.message.startsWith('TRYAGAIN');
  return !(error instanceof ReplyError);
}

export function lacksSpace(error: unknown): error is ShiplogError {
  return refusalOf(error) === 'space';
}
