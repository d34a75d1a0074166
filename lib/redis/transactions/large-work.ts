/** Pauses between the steps of a large transaction, so that the main thread can serve other clients. */
import { type Clock, sleep } from '../../env/time/clock.ts';
import { COMMAND_LIMITS } from '../../evaluator/limits.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import type { PendingTransaction } from './pending-transaction.ts';

export interface Work {
  /** The monotonic time at which the work has begun. */
  readonly startMs: number;
  /** The size of the work, as a number of keys, commands or pages. */
  readonly itemCount: number;
}

/**
 * A large transaction pauses this long between its steps, to let other clients run. Yielding for one event
 * loop turn would be too short, because another client's read needs a round trip to a node.
 */
const PAUSE_MS = 10;

/**
 * Pauses if the work is large and has already run for longer than `PAUSE_MS`. Otherwise returns undefined.
 */
export function pauseIn(clock: Clock, { startMs, itemCount }: Work): Promise<void> | undefined {
  const isDue = itemCount > COMMAND_LIMITS.partKeys && clock.monotonicMs() - startMs > PAUSE_MS;
  return isDue ? sleep(clock, PAUSE_MS) : undefined;
}

/**
 * Returns the earliest start time of these transactions, and the largest number of keys or commands in any.
 * @param knownCount a lower bound for that number: how many rows or pages the caller knows them to use.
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
