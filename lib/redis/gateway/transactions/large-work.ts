/** Pauses between the steps of a large transaction, so that the main thread can serve other clients. */
import { type Clock, sleep } from '../../../env/time/clock.ts';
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
 * Call this between the steps of a transaction, so that a large one does not stall other clients. Returns a
 * promise for a short pause if the transaction is large and has already run for more than `PAUSE_MS`.
 * Otherwise returns undefined.
 */
export function pauseIn(clock: Clock, { startMs, itemCount }: Work): Promise<void> | undefined {
  const isDue = itemCount > COMMAND_LIMITS.partKeys && clock.monotonicMs() - startMs > PAUSE_MS;
  return isDue ? sleep(clock, PAUSE_MS) : undefined;
}

/**
 * Large transactions pause now and then, so that other clients can run. This function returns what `pauseIn`
 * needs to decide that: when the oldest of `transactions` began, and the size of the largest. The size is the
 * number of keys or of commands, whichever is higher.
 * @param knownCount a minimum for the size, such as the number of rows that the transactions have read.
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
