import { RUNTIME_TIMERS } from './timers.ts';

/**
 * Measures real time, including any time in which the machine was suspended.
 *
 * The monotonic clock stops during a suspend, and the wall clock can be set back. A stopwatch reads both
 * clocks and reports the longer time.
 */
export class Stopwatch {
  readonly #startMonotonicMs = RUNTIME_TIMERS.monotonicMs();
  readonly #startWallMs = RUNTIME_TIMERS.wallMs();

  get elapsedMs(): number {
    return Math.max(
      RUNTIME_TIMERS.monotonicMs() - this.#startMonotonicMs,
      RUNTIME_TIMERS.wallMs() - this.#startWallMs,
    );
  }
}
