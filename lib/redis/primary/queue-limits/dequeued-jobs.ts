/**
 * Lets a worker store a job that it has dequeued, even when a quota or the disk is full. Some workers remove
 * a job with one command, and store it with the next: as ready to run, as a retry, or as in progress. They
 * lose the job if the second write is rejected.
 */
import type { QueueRole } from '../../protocol/redis-document.ts';
import type { QueueFlow } from './queue-flow.ts';

const COUNTED_JOBS_MAX = 256;
/**
 * When storage is full, only job-queue workers may store jobs in the reserved space. But some requests, such
 * as those of older gateways, don't say whether they come from a worker. The primary treats such a request as
 * a worker's if any client has dequeued a job within this time.
 */
const DEQUEUE_MEMORY_MS = 600_000;

export class DequeuedJobs {
  /**
   * How many jobs workers may still store when the quota or the disk is full. `list` is for lists and
   * streams, and `sorted` for sorted sets. Each dequeued job raises both counts by one, up to
   * `COUNTED_JOBS_MAX`.
   *
   * With a single count, LPUSHes could use it all up. A worker could then not ZADD a failed job for a retry.
   */
  readonly #counts = { list: 0, sorted: 0 };
  #lastDequeueMs = -Infinity;

  /** Counts the jobs that a request removes. */
  note({ listGain, sortedGain, sortedLoss }: QueueFlow, nowMs: number): void {
    // Count lists and sorted sets separately. A request may take one job with ZPOPMIN and add an unrelated
    // job with LPUSH. It has dequeued one job, although the total number of jobs is unchanged.
    const count = Math.max(0, -listGain) + Math.max(0, sortedLoss - sortedGain);
    if (count === 0) return;
    this.#lastDequeueMs = nowMs;
    this.#counts.list = Math.min(this.#counts.list + count, COUNTED_JOBS_MAX);
    this.#counts.sorted = Math.min(this.#counts.sorted + count, COUNTED_JOBS_MAX);
  }

  /**
   * Returns true if this request may store its jobs in the space that a nearly full disk or quota reserves
   * for workers, for example to requeue a failed job. Workers may normally store one job for each job that
   * was dequeued, and this call deducts the request's jobs from that allowance.
   * @param hasSpareRoom true if much of the reserved space is free. Workers may then store any number of
   *   jobs.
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
