/**
 * Lets a worker store a job that it has dequeued, even when a quota or the disk is full. Some workers remove
 * a job with one command, and store it with the next: as ready to run, as a retry, or as in progress. They
 * lose the job if the second write is rejected.
 */
import type { QueueRole } from '../../protocol/redis-document.ts';
import type { QueueFlow } from './queue-flow.ts';

const COUNTED_JOBS_MAX = 256;
/**
 * A request may not say whether it comes from a worker or a producer. For this long after any job was
 * dequeued, such a request is treated as a worker's, and may use the space that is reserved for workers.
 */
const DEQUEUE_MEMORY_MS = 600_000;

export class DequeuedJobs {
  /**
   * How many dequeued jobs workers may still store again at a full quota or disk. Lists and sorted sets are
   * counted separately, so that pushes to lists can't crowd out retries, which go to sorted sets.
   */
  readonly #counts = { list: 0, sorted: 0 };
  #lastDequeueMs = -Infinity;

  /** Counts the jobs that a request removes. */
  note({ listGain, sortedGain, sortedLoss }: QueueFlow, nowMs: number): void {
    // One request may remove a job from a sorted set and push an unrelated job to a list. So compute the net
    // removals from lists and from sorted sets separately, or the push would cancel out the removal.
    const count = Math.max(0, -listGain) + Math.max(0, sortedLoss - sortedGain);
    if (count === 0) return;
    this.#lastDequeueMs = nowMs;
    this.#counts.list = Math.min(this.#counts.list + count, COUNTED_JOBS_MAX);
    this.#counts.sorted = Math.min(this.#counts.sorted + count, COUNTED_JOBS_MAX);
  }

  /**
   * Returns true if the request may store jobs in the space that is reserved for job-queue workers. Normally,
   * workers may store only as many jobs there as they have dequeued.
   * @param hasSpareRoom true if plenty of the reserved space is free, which lifts that limit.
   */
  admits(flow: QueueFlow, role: QueueRole | undefined, nowMs: number, hasSpareRoom: boolean): boolean {
    const pushCount = Math.max(0, flow.listGain) + flow.streamGain;
    const [kind, count] =
      pushCount > 0 ? (['list', pushCount] as const) : (['sorted', flow.sortedGain] as const);
    if (role === 'sender' || count === 0) return false;
    if (hasSpareRoom && (role !== undefined || nowMs - this.#lastDequeueMs < DEQUEUE_MEMORY_MS)) return true;
    if (count > this.#counts[kind]) return false;
    this.#counts[kind] -= count;
    return true;
  }
}
