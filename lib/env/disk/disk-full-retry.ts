import { type ShiplogError, isDiskFull } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Clock, sleep } from '../time/clock.ts';

export interface DiskFullRetry<Result> {
  readonly clock: Clock;
  /** Does the work. `isRetry` is false on the first call. */
  readonly attempt: (isRetry: boolean) => Promise<Result>;
  /**
   * Called after each attempt that found the disk full, before the pause. It may throw to end the retries.
   */
  readonly onDiskFull: (error: ShiplogError, isFirst: boolean) => void;
  /**
   * Aborting this signal only skips the pauses between attempts; it does not end the loop. After an abort,
   * `attempt` must succeed or throw an error other than `disk-full`, or the loop would spin.
   */
  readonly signal?: AbortSignal;
}

/**
 * Repeats an attempt every `LIMITS.diskFullRetryMs` for as long as the disk is full. The retries have no
 * bound, because the work can not be dropped and an operator may free space at any time. Other errors are
 * thrown.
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
