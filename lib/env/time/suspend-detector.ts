/**
 * Distinguishes a suspend of the machine from an adjustment of the wall clock.
 *
 *                         monotonic clock   wall clock   time since boot
 *   suspend               stands still      goes on      goes on
 *   the clock is set      goes on           jumps        goes on
 *
 * Reading the time since boot costs system calls, so the detector reads it only after the wall clock has
 * moved against the monotonic clock.
 */
import type { Clock } from './clock.ts';

export type SuspendClock = Pick<Clock, 'monotonicMs' | 'wallMs' | 'sinceBootMs'>;

/**
 * The shortest gap between the clocks that counts as a suspend of the machine. A smaller gap may be a
 * rounding error, because some systems count the time since boot in whole seconds.
 */
const SUSPEND_MS_MIN = 2_000;

export class SuspendDetector {
  readonly #clock: SuspendClock;
  /** The wall clock minus the monotonic clock, when the time since boot was last read. */
  #wallOffsetMs: number;
  /** The time since boot minus the monotonic clock, when the time since boot was last read. */
  #bootOffsetMs: number;

  constructor(clock: SuspendClock) {
    this.#clock = clock;
    const monotonicMs = clock.monotonicMs();
    this.#wallOffsetMs = clock.wallMs() - monotonicMs;
    this.#bootOffsetMs = clock.sinceBootMs() - monotonicMs;
  }

  /**
   * Returns how long the machine was suspended since the previous call, or 0. The caller passes in fresh
   * readings of the monotonic clock and the wall clock, because it has to read both anyway.
   */
  takeSuspendedMs(monotonicMs: number, wallMs: number): number {
    const wallGapMs = wallMs - monotonicMs - this.#wallOffsetMs;
    if (Math.abs(wallGapMs) < SUSPEND_MS_MIN) return 0;

    const sinceBootMs = this.#clock.sinceBootMs();
    // Read the monotonic clock again instead of using the argument. If the process was paused (as by SIGSTOP)
    // since the caller's reading, the old value would make that pause look like a suspend of the machine.
    const bootGapMs = sinceBootMs - this.#clock.monotonicMs() - this.#bootOffsetMs;
    this.#wallOffsetMs = wallMs - monotonicMs;
    this.#bootOffsetMs = sinceBootMs - monotonicMs;

    // Take the smaller gap, because a real suspend advances both the wall clock and the time since boot. The
    // time since boot alone can also jump when a container is moved to another machine.
    const suspendedMs = Math.min(wallGapMs, bootGapMs);
    return suspendedMs < SUSPEND_MS_MIN ? 0 : suspendedMs;
  }
}
