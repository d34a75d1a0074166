/**
 * Runs a connection's transactions. Those of workers and publishers are retried during an outage, and some
 * writes also after a refusal for lack of space. See "Workers" in ../README.md.
 */
import { refusalOf } from '../../../base/errors.ts';
import { isShiplogError } from '../../../client/index.ts';
import { type Clock, sleep } from '../../../env/time/clock.ts';
import { nameOf } from '../../evaluator/commands/command.ts';
import { dataCommandOf } from '../../evaluator/commands/data-commands.ts';
import { isPublish } from '../../evaluator/commands/messages.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { Transaction, TransactionResult } from '../../evaluator/run/evaluate.ts';
import type { WaitingRoom } from '../blocking/waiting-room.ts';
import { type Caller, isUnknownOutcome } from '../caller.ts';
import { Outage } from '../store/circuit-breaker.ts';
import type { Database } from '../store/database.ts';
import type { TransactionQueue } from '../transactions/transaction-queue.ts';
import type { BlockingWorkers, QueueUse } from './worker-detection.ts';

export const WORKER_RETRY_TIMEOUT_MS = 600_000;
/** Nodes keep idempotency records for twice as long, so a retry can't publish a message twice. */
const PUBLISH_RETRY_TIMEOUT_MS = 12 * 3_600_000;
const RETRY_MS = 250;

export interface RetryingSession {
  readonly context: {
    readonly clock: Clock;
    readonly queue: TransactionQueue;
    readonly waitingRoom: WaitingRoom;
  };
  readonly caller: Caller;
  readonly connection: { readonly interrupted: AbortSignal };
  readonly database: Database;
  readonly isDeclaredWorker: boolean;
  readonly queueUse: QueueUse;
  readonly workers: BlockingWorkers;
}

/** @throws the errors of `TransactionQueue.execute`. */
export async function runWithRetries(
  session: RetryingSession,
  transaction: Transaction,
): Promise<TransactionResult> {
  const { context, caller, connection, queueUse, workers } = session;
  const { commands } = transaction;
  const { retryTimeoutMs } = caller;
  caller.retryTimeoutMs = Math.max(retryTimeoutMs, retryTimeoutFor(session, commands));
  caller.role = session.isDeclaredWorker ? 'declared' : queueUse.claimRole(commands);
  try {
    for (;;) {
      const resolving = context.waitingRoom.untilResolved(session.database, commands);
      if (resolving !== undefined) await caller.wait(() => resolving);
      const { result, pending } = context.queue.start(transaction, caller, session.database);
      try {
        const replies = await result;
        queueUse.noteResult(pending);
        return replies;
      } catch (error) {
        const lacksSpace = refusalOf(error) === 'space';
        // Don't retry for a disconnected client: the retry could overwrite what it writes after reconnecting.
        if (connection.interrupted.aborted) throw error;
        if (
          lacksSpace &&
          caller.role === 'sender' &&
          pending.blindWrites === undefined &&
          workers.redeemJob(queueUse)
        ) {
          caller.role = 'worker';
          continue;
        }
        const mayPass = isOutage(error) || (lacksSpace && commands.every(removesMember));
        if (caller.retryTimeoutMs === 0 || !mayPass) throw error;
        await pauseBeforeRetry(session, error);
      }
    }
  } finally {
    caller.retryTimeoutMs = retryTimeoutMs;
  }
}

/** Retries a command that does not run as a transaction, such as WATCH or SCAN, while the cluster is down. */
export async function retryInOutage<Result>(
  session: RetryingSession,
  run: () => Result | Promise<Result>,
): Promise<Result> {
  for (;;) {
    try {
      return await run();
    } catch (error) {
      if (!isOutage(error)) throw error;
      await pauseBeforeRetry(session, error);
    }
  }
}

/** Sleeps before a retry. Throws `error` if the connection is closing or the command has timed out. */
async function pauseBeforeRetry(
  { context, caller, connection }: RetryingSession,
  error: unknown,
): Promise<void> {
  await sleep(context.clock, RETRY_MS, connection.interrupted).catch(() => {});
  if (connection.interrupted.aborted || context.clock.monotonicMs() >= caller.deadlineMs) throw error;
}

function retryTimeoutFor({ queueUse, workers }: RetryingSession, commands: readonly Argv[]): number {
  const writes = commands.filter((argv) => dataCommandOf(argv).flags.includes('write'));
  if (writes.length === 0) return 0;
  if (writes.every(isPublish)) return PUBLISH_RETRY_TIMEOUT_MS;
  return queueUse.waitsWith(writes, workers) ? WORKER_RETRY_TIMEOUT_MS : 0;
}

function removesMember(argv: Argv): boolean {
  return ['hdel', 'zrem'].includes(nameOf(argv));
}

function isOutage(error: unknown): boolean {
  if (error instanceof Outage) return true;
  return isShiplogError(error) && !isUnknownOutcome(error) && [502, 503, 504].includes(error.status);
}
