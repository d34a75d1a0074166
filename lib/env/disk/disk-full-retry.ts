import { type ShiplogError, isDiskFull } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Clock, sleep } from '../time/clock.ts';

export interface DiskFullRetry<Result> {
  readonly clock: Clock;
  readonly attempt: (isRetry: boolean) => Promise<Result>;
  /**
   * Called after each attempt that found the disk full, before the pause. It may throw to end the retries.
   */
  readonly onDiskFull: (error: ShiplogError, isFirst: boolean) => void;
  /**
   * Aborting skips the pauses, but does not stop the retries. `attempt` must then stop throwing `disk-full`,
   * or the retries become a busy loop.
   */
  readonly signal?: AbortSignal;
}

/**
 * Retries `attempt` while the disk is full, and throws any other error. There is no retry limit: the work
 * can't be dropped, and an operator may free space at any time.
 */
export async function retryWhileDiskFull<Result>(retry: DiskFullRetry<Result>): Promise<Result> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await retry.attempt(!isFirst);
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      retry.onDiskFull(error, isFirst);
    }
    await sleep(retry.clock, LIMITS.diskFullRetryMs, retry.signal).catch(() => {});
  }
}
