import type { Clock } from '../../env/time/clock.ts';

/** Estimates how long one step of a background task takes, such as a transaction or a checkpoint. */
export class StepTimer {
  readonly #clock: Clock;
  #lastMs = 0;
  #startedAtMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * The expected duration of a step: as long as the last step took. If the running step has already taken
   * longer, its time so far is used instead.
   */
  get estimateMs(): number {
    if (this.#startedAtMs === undefined) return this.#lastMs;
    return Math.max(this.#lastMs, this.#clock.monotonicMs() - this.#startedAtMs);
  }

  /** Starts timing a step. Calling this again to retry the step does not restart the timer. */
  start(): void {
    this.#startedAtMs ??= this.#clock.monotonicMs();
  }

  /**
   * Ends a step. If the step was retried, `durationMs` must cover only the attempt that succeeded. Failed
   * attempts say nothing about how long the next step will take.
   */
  finish(durationMs: number): void {
    this.#startedAtMs = undefined;
    this.#lastMs = durationMs;
  }
}
