/**
 * Runs transactions whose outcome the gateway must learn even if the client disconnects, because a queued job
 * could otherwise be lost:
 * - The non-blocking attempts, such as pops, that the gateway makes for blocked commands such as BRPOP.
 * - The pushes that put an element back if its client has left before receiving it.
 * - The writes with which a worker records a job that it has just popped.
 */
import { messageOf, refusalOf } from '../../../base/errors.ts';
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
  /**
   * The replies to the transaction's commands.
   * @throws if the transaction fails. The promise rejects with the same errors as `TransactionQueue.execute`.
   */
  readonly replies: Promise<Reply[]>;
  /**
   * Cancels the transaction if it has certainly written nothing yet. Otherwise the transaction continues,
   * because its reply may hold a popped element that must not be lost.
   */
  readonly withdraw: () => void;
}

/**
 * If a write such as the pop of a job gets no response, the gateway resends it for up to this long to learn
 * its result. The write is never applied twice, because the nodes remember completed requests for much
 * longer.
 */
const FOLLOW_MS = 3_600_000;
const RETRY_MS = 1_000;

export class FollowedCalls {
  readonly #dependencies: FollowDependencies;
  readonly #callers = new Set<Caller>();
  /**
   * The unfinished writes whose failure could lose a job, such as pushing a popped job back onto its
   * list after the client has disconnected. `close` waits for these writes.
   */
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
   * Puts back elements that were popped for clients that have since left. `undos` are the commands that do
   * so, such as an RPUSH after a BRPOP. They start in order, and are retried during an outage or while a
   * storage quota is full.
   * @returns a promise that later pops can wait for. It resolves after each command's first attempt. Waiting
   *   for the retries too could deadlock, because a retry may need those pops to free space.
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
   * Runs the transaction in which a worker records a job that it has just popped. The job is no longer in its
   * queue, so a failure would lose it. This method therefore retries for up to an hour while the cluster is
   * unavailable, or the disk or a quota is full.
   * @throws the last error if retrying can't help, the write may already have been applied, the hour is over,
   * or the gateway stops.
   */
  insist(transaction: Transaction, database: Database, role: QueueRole): Promise<Reply[]> {
    const replies = this.#repeat(transaction, database, role);
    this.#track(replies.catch(() => {}));
    return replies;
  }

  /**
   * At shutdown, waits for the writes that keep popped jobs from being lost, such as pushing an undelivered
   * job back to its list. If they take longer than `timeoutMs`, it cancels all running calls.
   */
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
        warn(`a worker can't note its task yet: ${messageOf(error)}`);
        await sleep(clock, RETRY_MS);
        if (!this.#hasGivenUp && clock.monotonicMs() < endMs) continue;
        this.#noteLoss(error);
        throw error;
      }
    }
  }

  /**
   * Puts back an element that a command such as BRPOP popped for a client that has since disconnected.
   * Retries if that fails, for example in an outage or at a full quota.
   * @param first the first attempt to put the element back, which the caller has already started.
   * @param argv the command that puts it back, such as an RPUSH.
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
        warn(`an element whose client has left can't go back yet: ${messageOf(error)}`);
        await sleep(clock, RETRY_MS);
        if (this.#hasGivenUp) return this.#noteLoss('the gateway has stopped');
      }
    }
  }

  #noteLoss(cause: unknown): void {
    this.#dependencies.stats.counts.lostElements += 1;
    this.#dependencies.warn(`an element that a blocked command has taken may be lost: ${messageOf(cause)}`);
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
