/** Pauses between the steps of a large transaction, so that the main thread can serve other clients. */
import { type Clock, sleep } from '../../../env/time/clock.ts';
import { COMMAND_LIMITS } from '../../evaluator/limits.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import type { PendingTransaction } from './pending-transaction.ts';

export interface Work {
  /** In monotonic time. */
  readonly startMs: number;
  /** The size of the transaction: the number of its keys, commands or pages, whichever is largest. */
  readonly itemCount: number;
}

/** One turn of the event loop would be too short: another client's read needs a round trip to a node. */
const PAUSE_MS = 10;

/** Returns a pause if the work is large and has already taken a while. */
export function pauseIn(clock: Clock, { startMs, itemCount }: Work): Promise<void> | undefined {
  const isDue = itemCount > COMMAND_LIMITS.partKeys && clock.monotonicMs() - startMs > PAUSE_MS;
  return isDue ? sleep(clock, PAUSE_MS) : undefined;
}

/** Returns the oldest transaction's start and the largest one's size, which is at least `knownCount`. */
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
