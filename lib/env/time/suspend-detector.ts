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

/** A smaller gap may be rounding: some systems count the time since boot in whole seconds. */
const SUSPEND_MS_MIN = 2_000;

export class SuspendDetector {
  readonly #clock: SuspendClock;
  /** The wall clock minus the monotonic clock, when the time since boot was last read. */
  #wallOffsetMs: number;
  /** The time since boot minus the monotonic clock, at the same moment. */
  #bootOffsetMs: number;

  constructor(clock: SuspendClock) {
    this.#clock = clock;
    const monotonicMs = clock.monotonicMs();
    this.#wallOffsetMs = clock.wallMs() - monotonicMs;
    this.#bootOffsetMs = clock.sinceBootMs() - monotonicMs;
  }

  /**
   * Returns how long the machine was suspended, and reports each suspend once.
   * The arguments are fresh readings of the two clocks, which the caller needs anyway.
   */
  takeSuspendedMs(monotonicMs: number, wallMs: number): number {
    const wallGapMs = wallMs - monotonicMs - this.#wallOffsetMs;
    if (Math.abs(wallGapMs) < SUSPEND_MS_MIN) return 0;

    const sinceBootMs = this.#clock.sinceBootMs();
    // The monotonic clock is read again: a process that was stopped between two readings has not slept.
    const bootGapMs = sinceBootMs - this.#clock.monotonicMs() - this.#bootOffsetMs;
    this.#wallOffsetMs = wallMs - monotonicMs;
    this.#bootOffsetMs = sinceBootMs - monotonicMs;

    // Both clocks must show the gap: the time since boot can jump too, when a container is moved.
    const suspendedMs = Math.min(wallGapMs, bootGapMs);
    return suspendedMs < SUSPEND_MS_MIN ? 0 : suspendedMs;
  }
}
