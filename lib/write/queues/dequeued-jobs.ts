/**
 * Lets a worker store a job that it has dequeued, even when a quota or the disk is full. Some workers remove
 * a job with one command, and store it with the next: as ready to run, as a retry, or as in progress. They
 * lose the job if the second write is rejected.
 */
import type { QueueRole } from '../../protocol/redis-document.ts';
import type { QueueFlow } from './queue-flow.ts';

const COUNTED_JOBS_MAX = 256;
/**
 * Some requests, such as those of older gateways, don't say whether the client is a queue worker. For this
 * long after any job was dequeued, the primary assumes that it is one. Such a request may then store jobs in
 * the space that is reserved for workers.
 */
const DEQUEUE_MEMORY_MS = 600_000;

export class DequeuedJobs {
  /**
   * How many jobs workers may still add to lists (or streams), and to sorted sets, when the quota or the disk
   * is full. Each dequeued job raises both counts by one, up to `COUNTED_JOBS_MAX`. Workers put failed jobs
   * into sorted sets to retry them later, and the separate counts keep pushes to lists from using up that
   * allowance.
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
   * When a disk or quota is nearly full, job-queue workers may still use reserved space, for example to
   * requeue a failed job. Returns true if this request may store its jobs there. Each dequeued job earns the
   * right to store another.
   * @param hasSpareRoom true if much of the reserved space is free. Workers then have no such limit.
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
