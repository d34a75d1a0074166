/** Pauses between the steps of a large transaction, so that the main thread can serve other clients. */
import { type Clock, sleep } from '../../env/time/clock.ts';
import { COMMAND_LIMITS } from '../../evaluator/limits.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import type { PendingTransaction } from './pending-transaction.ts';

export interface Work {
  /** The monotonic time at which the work has begun. */
  readonly startMs: number;
  /** The size of the transaction: the number of its keys, commands or pages, whichever is largest. */
  readonly itemCount: number;
}

/**
 * A large transaction pauses this long between its steps, to let other clients run. Yielding for one event
 * loop turn would be too short, because another client's read needs a round trip to a node.
 */
const PAUSE_MS = 10;

/**
 * Lets other clients run between the steps of a large transaction. Sleeps for `PAUSE_MS` if the transaction
 * has more than `COMMAND_LIMITS.partKeys` keys, commands or pages, and began more than `PAUSE_MS` ago.
 * Otherwise returns undefined.
 */
export function pauseIn(clock: Clock, { startMs, itemCount }: Work): Promise<void> | undefined {
  const isDue = itemCount > COMMAND_LIMITS.partKeys && clock.monotonicMs() - startMs > PAUSE_MS;
  return isDue ? sleep(clock, PAUSE_MS) : undefined;
}

/**
 * Returns the age and size of a group of transactions, from which `pauseIn` decides whether to pause for
 * other clients. `startMs` is when the oldest transaction began. `itemCount` is the highest number of keys or
 * commands in a single transaction.
 * @param knownCount the number of rows or pages that the group uses, if known. `itemCount` is at least this.
 */
export function workOf(transactions: readonly PendingTransaction[], knownCount = 0): Work {
  let [startMs, itemCount] = [Infinity, knownCount];
  for (const pending of transactions) {
    startMs = Math.min(startMs, pending.startMs);
    itemCount = Math.max(itemCount, pending.keys.length, pending.transaction.commands.length);
  }
  return { startMs, itemCount };
}

export function countItems({ reads, writes }: Evaluation): number {
  const pageCount = writes.values().reduce((count, item) => count + (item?.pages?.size ?? 0), 0);
  return Math.max(reads.size, writes.size) + pageCount;
}
