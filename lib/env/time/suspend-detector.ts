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

/** Anything shorter may be a rounding error: some systems count the time since boot in whole seconds. */
const SUSPEND_MS_MIN = 2_000;

export class SuspendDetector {
  readonly #clock: SuspendClock;
  /** Wall time minus monotonic time, as last recorded. */
  #wallOffsetMs: number;
  /** Time since boot minus monotonic time, as last recorded. */
  #bootOffsetMs: number;

  constructor(clock: SuspendClock) {
    this.#clock = clock;
    const monotonicMs = clock.monotonicMs();
    this.#wallOffsetMs = clock.wallMs() - monotonicMs;
    this.#bootOffsetMs = clock.sinceBootMs() - monotonicMs;
  }

  /**
   * Returns how long the machine was suspended since the previous call, or 0. The arguments are the current
   * times.
   */
  takeSuspendedMs(monotonicMs: number, wallMs: number): number {
    const wallGapMs = wallMs - monotonicMs - this.#wallOffsetMs;
    if (Math.abs(wallGapMs) < SUSPEND_MS_MIN) return 0;

    const sinceBootMs = this.#clock.sinceBootMs();
    // Read the monotonic clock again. A pause of the process (SIGSTOP) since the caller's reading would
    // otherwise look like a suspend.
    const bootGapMs = sinceBootMs - this.#clock.monotonicMs() - this.#bootOffsetMs;
    this.#wallOffsetMs = wallMs - monotonicMs;
    this.#bootOffsetMs = sinceBootMs - monotonicMs;

    // A suspend advances both clocks, so take the smaller jump. The time since boot alone jumps when a
    // container moves to another machine.
    const suspendedMs = Math.min(wallGapMs, bootGapMs);
    return suspendedMs < SUSPEND_MS_MIN ? 0 : suspendedMs;
  }
}
