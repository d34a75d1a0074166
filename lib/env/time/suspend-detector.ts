/**
 * Distinguishes a suspend of the machine from an adjustment of the wall clock.
 *
 *                         monotonic clock   wall clock   time since boot
 *   suspend               stands still      goes on      goes on
 *   the clock is set      goes on           jumps        goes on
 *
 * Reading the time since boot costs system calls. So the detector reads it only when the wall clock and the
 * monotonic clock disagree about how much time has passed.
 */
import type { Clock } from './clock.ts';

export type SuspendClock = Pick<Clock, 'monotonicMs' | 'wallMs' | 'sinceBootMs'>;

/**
 * The shortest suspend that the detector reports. Anything shorter may be a rounding error, because some
 * systems count the time since boot in whole seconds.
 */
const SUSPEND_MS_MIN = 2_000;

export class SuspendDetector {
  readonly #clock: SuspendClock;
  /**
   * Wall time minus monotonic time, as last recorded. The difference changes when the machine is suspended or
   * its clock is set.
   */
  #wallOffsetMs: number;
  /**
   * The last recorded difference between the time since boot and the monotonic time. A suspend increases it.
   */
  #bootOffsetMs: number;

  constructor(clock: SuspendClock) {
    this.#clock = clock;
    const monotonicMs = clock.monotonicMs();
    this.#wallOffsetMs = clock.wallMs() - monotonicMs;
    this.#bootOffsetMs = clock.sinceBootMs() - monotonicMs;
  }

  /**
   * Returns how long the machine was suspended since the previous call, or 0.
   * @param monotonicMs the current monotonic time.
   * @param wallMs the current wall time.
   */
  takeSuspendedMs(monotonicMs: number, wallMs: number): number {
    const wallGapMs = wallMs - monotonicMs - this.#wallOffsetMs;
    if (Math.abs(wallGapMs) < SUSPEND_MS_MIN) return 0;

    const sinceBootMs = this.#clock.sinceBootMs();
    // Read the monotonic clock again, because `monotonicMs` may be stale. The process may have been paused
    // (for example by SIGSTOP) after the caller read that value. The pause would then look like a suspend of
    // the machine.
    const bootGapMs = sinceBootMs - this.#clock.monotonicMs() - this.#bootOffsetMs;
    this.#wallOffsetMs = wallMs - monotonicMs;
    this.#bootOffsetMs = sinceBootMs - monotonicMs;

    // A suspend makes both the wall clock and the time since boot jump ahead of the monotonic clock, so take
    // the smaller jump. A jump of only one clock has another cause. For example, only the time since boot
    // jumps when a container moves to another machine.
    const suspendedMs = Math.min(wallGapMs, bootGapMs);
    return suspendedMs < SUSPEND_MS_MIN ? 0 : suspendedMs;
  }
}
