/**
 * Runs the commands of blocked clients, and the commands that undo or note their pops. These calls belong to the gateway,
 * not to a connection: once one is sent, it is followed until its outcome is known, even if its client has left.
 */
import { messageOf, refusalOf } from '../../base/errors.ts';
import { type ShiplogError, isShiplogError } from '../../client/index.ts';
import { type Clock, nextTurn, sleep } from '../../env/time/clock.ts';
import { type Reply, ReplyError, isErrorReply } from '../../evaluator/resp/reply.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';
import type { Words } from '../../evaluator/resp/words.ts';
import type { Transaction } from '../../evaluator/run/evaluate.ts';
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
  readonly #returns: { readonly words: Words; readonly database: Database }[] = [];
  #hasGivenUp = false;

  constructor(parts: FollowParts) {
    this.#parts = parts;
  }

  start(transaction: Transaction, database: Database): FollowedCall {
    const { clock, queue } = this.#parts;
    const caller = new Caller(clock, FOLLOW_MS, () => {});
    caller.role = 'worker';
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

  /** Takes over a call whose client has stopped waiting. `undoOf` returns the command that puts back what it took. */
  adopt(call: FollowedCall, database: Database, undoOf: (reply: Reply) => Words | undefined): void {
    call.withdraw();
    const undo = ([reply]: readonly Reply[]): void => {
      const words = undoOf(reply!);
      if (words === undefined || this.#returns.push({ words, database }) > 1) return;
      this.#track(nextTurn(this.#parts.clock).then(() => this.#returnAll()));
    };
    // A call that has failed has taken nothing, or has reported its loss.
    this.#track(call.replies.then(undo, () => {}));
  }

  /**
   * Runs a transaction whose failure would lose an element. It outlasts an outage, a full disk and a full quota.
   * @throws the error of the last attempt, if it is a refusal, or if an hour has passed or the gateway has stopped.
   */
  insist(transaction: Transaction, database: Database): Promise<Reply[]> {
    const replies = this.#repeat(transaction, database);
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

  async #repeat(transaction: Transaction, database: Database): Promise<Reply[]> {
    const { clock, warn } = this.#parts;
    const endMs = clock.monotonicMs() + FOLLOW_MS;
    for (;;) {
      try {
        return await this.start(transaction, database).replies;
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

  /** The members go back in the reverse order of their pops, which restores the order of their list. */
  async #returnAll(): Promise<void> {
    const returns = this.#returns.splice(0).reverse();
    await Promise.all(returns.map(({ words, database }) => this.#return(words, database)));
  }

  /** Tries until the cluster takes the command, for instance after an outage or a full quota. */
  async #return(words: Words, database: Database): Promise<void> {
    const { clock, stats, warn } = this.#parts;
    while (!this.#hasGivenUp) {
      try {
        const [reply] = await this.start({ commands: [words] }, database).replies;
        if (isErrorReply(reply!)) return this.#noteLoss(reply.error);
        stats.counts.returnedElements += 1;
        return;
      } catch (error) {
        if (isUnknownOutcome(error)) return;
        warn(`an element whose client has left can't go back yet: ${messageOf(error)}`);
        await sleep(clock, RETRY_MS);
      }
    }
    this.#noteLoss('the gateway has stopped');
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
