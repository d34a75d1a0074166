/** Lets the commands of other clients pass between the steps of a large transaction, which all run in the main thread. */
import { type Clock, sleep } from '../../env/time/clock.ts';
import { COMMAND_LIMITS } from '../../evaluator/limits.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import type { Job } from './job.ts';

/** One turn of the event loop would not do, because another client's read needs a round trip to a node. */
const PAUSE_MS = 10;

/** Returns undefined unless the step has dealt with many keys, commands or pages. */
export function pauseAfter(clock: Clock, itemCount: number): Promise<void> | undefined {
  return itemCount > COMMAND_LIMITS.partKeys ? sleep(clock, PAUSE_MS) : undefined;
}

export function itemsOfJobs(jobs: readonly Job[]): number {
  return jobs.reduce((count, job) => Math.max(count, job.keys.length, job.transaction.commands.length), 0);
}

export function itemsOfEvaluation({ reads, writes }: Evaluation): number {
  const pageCount = writes.values().reduce((count, item) => count + (item?.pages?.size ?? 0), 0);
  return Math.max(reads.size, writes.size) + pageCount;
}
