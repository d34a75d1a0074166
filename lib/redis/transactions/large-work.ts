/** Lets the commands of other clients pass between the steps of a large transaction, which all run in the main thread. */
import { type Clock, sleep } from '../../env/time/clock.ts';
import { COMMAND_LIMITS } from '../../evaluator/limits.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import type { Job } from './job.ts';

export interface Work {
  /** The monotonic time at which the work has begun. */
  readonly startMs: number;
  /** The number of its keys, commands or pages. */
  readonly itemCount: number;
}

/** One turn of the event loop would not do, because another client's read needs a round trip to a node. */
const PAUSE_MS = 10;

/** Returns undefined unless the work is large, and has already taken longer than a pause. */
export function pauseIn(clock: Clock, { startMs, itemCount }: Work): Promise<void> | undefined {
  const isDue = itemCount > COMMAND_LIMITS.partKeys && clock.monotonicMs() - startMs > PAUSE_MS;
  return isDue ? sleep(clock, PAUSE_MS) : undefined;
}

/** @param knownCount the rows or pages that the jobs have turned out to use. */
export function workOf(jobs: readonly Job[], knownCount = 0): Work {
  let [startMs, itemCount] = [Infinity, knownCount];
  for (const job of jobs) {
    startMs = Math.min(startMs, job.startMs);
    itemCount = Math.max(itemCount, job.keys.length, job.transaction.commands.length);
  }
  return { startMs, itemCount };
}

export function countItems({ reads, writes }: Evaluation): number {
  const pageCount = writes.values().reduce((count, item) => count + (item?.pages?.size ?? 0), 0);
  return Math.max(reads.size, writes.size) + pageCount;
}
