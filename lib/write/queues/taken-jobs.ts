/**
 * Decides which writes may store a job that a worker has taken. Some workers remove a job in one call, and store it in
 * the next: as a due job, a retry, or a task under way. They lose the job if that write is refused.
 */
import type { QueueRole } from '../../protocol/redis-document.ts';
import type { QueueFlow } from './queue-flow.ts';

const COUNTED_JOBS_MAX = 256;
/** A request without a role may be a worker's for this long after a take. */
const TAKE_MEMORY_MS = 600_000;

export class TakenJobs {
  /** So many taken jobs may still be stored. The counts are apart, so that pushes can't use up the room for retries. */
  readonly #counts = { list: 0, sorted: 0 };
  #lastTakeMs = -Infinity;

  /** Counts the jobs that a request removes. */
  note({ listGain, sortedGain, sortedLoss }: QueueFlow, nowMs: number): void {
    // A round may remove one job from a sorted set and add another to a list, so each kind counts by itself.
    const count = Math.max(0, -listGain) + Math.max(0, sortedLoss - sortedGain);
    if (count === 0) return;
    this.#lastTakeMs = nowMs;
    this.#counts.list = Math.min(this.#counts.list + count, COUNTED_JOBS_MAX);
    this.#counts.sorted = Math.min(this.#counts.sorted + count, COUNTED_JOBS_MAX);
  }

  /**
   * Returns true if the request may use the workers' reserve.
   * @param hasSpareRoom true while the reserve is so large that the jobs need not be counted.
   */
  admits(flow: QueueFlow, role: QueueRole | undefined, nowMs: number, hasSpareRoom: boolean): boolean {
    const pushCount = Math.max(0, flow.listGain) + flow.streamGain;
    const [kind, count] =
      pushCount > 0 ? (['list', pushCount] as const) : (['sorted', flow.sortedGain] as const);
    if (role === 'sender' || count === 0) return false;
    if (hasSpareRoom && (role !== undefined || nowMs - this.#lastTakeMs < TAKE_MEMORY_MS)) return true;
    if (count > this.#counts[kind]) return false;
    this.#counts[kind] -= count;
    return true;
  }
}
