/** Accounts for the *margin* by which workers may exceed one quota, so that they can drain its queues. */
import { MIB } from '../../../base/limits.ts';
import type { QuotaUsage } from '../../../write/commit-request.ts';
import { DequeuedJobs } from './dequeued-jobs.ts';
import { BOOKKEEPING_BYTES_MAX } from './queue-flow.ts';

/**
 * Why a write may use the margin:
 * - `declared`: the client is configured as a worker.
 * - `dequeue`: it takes a job, and may store that job elsewhere.
 * - `bookkeeping`: it is a small write of a worker, such as a heartbeat.
 */
export type WorkerWrite = 'declared' | 'dequeue' | 'bookkeeping';

const MARGIN_SHARE = 0.1;
/** Usage is measured with a delay, so producers could fill a smaller margin before they are stopped. */
const MARGIN_BYTES_MIN = 64 * MIB;
/** Beyond this share of the margin, workers may store only one job for each that they have taken. */
const SPARE_SHARE = 0.5;
/**
 * Beyond the spare share, bookkeeping may add this much in all. Usage gets that high when many scheduled jobs
 * move at once, because their old pages count until they are swept.
 */
const OVERDRAFT_BYTES_MAX = 4 * MIB;
const BOOKKEEPING_PERIOD_MS = 20_000;

export class QuotaMargin {
  readonly dequeuedJobs = new DequeuedJobs();
  #period = { untilMs: -Infinity, bookkeepingBytes: 0 };
  #overdraftBytes = 0;

  noteUsage(quota: QuotaUsage): void {
    if (hasSpareRoom(quota)) this.#overdraftBytes = 0;
  }

  /** Returns true, and counts the write, if it may add these bytes beyond the quota. */
  admits(quota: QuotaUsage, write: WorkerWrite | undefined, addedBytes: number, nowMs: number): boolean {
    if (nowMs >= this.#period.untilMs) {
      this.#period = { untilMs: nowMs + BOOKKEEPING_PERIOD_MS, bookkeepingBytes: 0 };
    }
    if (write === undefined || (addedBytes > 0 && usedShareOf(quota) >= 1)) return false;
    // Each job may need a status and a result, so a dequeue renews the allowance.
    if (write === 'dequeue') this.#period.bookkeepingBytes = 0;
    if (write !== 'bookkeeping') return true;
    const bookkeepingBytes = this.#period.bookkeepingBytes + addedBytes;
    const overdraftBytes = this.#overdraftBytes + (hasSpareRoom(quota) ? 0 : addedBytes);
    if (bookkeepingBytes > BOOKKEEPING_BYTES_MAX || overdraftBytes > OVERDRAFT_BYTES_MAX) return false;
    this.#period.bookkeepingBytes = bookkeepingBytes;
    this.#overdraftBytes = overdraftBytes;
    return true;
  }
}

/** Returns the used share of the margin, which is negative below the quota. */
export function usedShareOf({ quotaBytes, usedBytes }: QuotaUsage): number {
  return (usedBytes - quotaBytes) / Math.max(MARGIN_SHARE * quotaBytes, MARGIN_BYTES_MIN);
}

export function hasSpareRoom(quota: QuotaUsage): boolean {
  return usedShareOf(quota) < SPARE_SHARE;
}
