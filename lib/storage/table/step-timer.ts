import type { Clock } from '../../env/time/clock.ts';

/** Estimates how long one step of a background task takes, such as a transaction or a checkpoint. */
export class StepTimer {
  readonly #clock: Clock;
  #lastMs = 0;
  #startedAtMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The duration of the last step, or of the running one if that has already taken longer. */
  get estimateMs(): number {
    if (this.#startedAtMs === undefined) return this.#lastMs;
    return Math.max(this.#lastMs, this.#clock.monotonicMs() - this.#startedAtMs);
  }

  /** A retry of the step does not restart the timer. */
  start(): void {
    this.#startedAtMs ??= this.#clock.monotonicMs();
  }

  /** `durationMs` must cover only the attempt that succeeded. Failed ones say nothing about the next step. */
  finish(durationMs: number): void {
    this.#startedAtMs = undefined;
    this.#lastMs = durationMs;
  }
}
