import type { Clock, Timer } from '../../env/time/clock.ts';

/** An idle timeout: it aborts a request that makes no progress for too long, whatever its total duration. */
export class IdleTimeout {
  readonly #clock: Clock;
  readonly #abort = new AbortController();
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** Restarts the timer: the signal aborts unless there is more progress within `withinMs`. */
  restart(withinMs: number): void {
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(withinMs, () =>
      this.#abort.abort(new Error(`nothing happened for ${withinMs} ms`)),
    );
  }

  cancel(): void {
    this.#timer?.cancel();
  }
}
