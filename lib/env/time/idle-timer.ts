import type { Clock, Timer } from './clock.ts';

/**
 * Calls back once a connection has had no activity for `timeoutMs`. The first `touch` starts the timer. Later
 * calls only read the clock, so a reader can afford one for every chunk.
 */
export class IdleTimer {
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #onIdle: () => void;
  #deadlineMs = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, timeoutMs: number, onIdle: () => void) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#onIdle = onIdle;
  }

  /** Records activity: the timeout counts from now. */
  touch(): void {
    this.#deadlineMs = this.#clock.monotonicMs() + this.#timeoutMs;
    if (this.#timer === undefined) this.#arm(this.#timeoutMs);
  }

  /** Stops the timer until the next `touch`. */
  cancel(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #arm(delayMs: number): void {
    this.#timer = this.#clock.setTimer(delayMs, () => {
      this.#timer = undefined;
      const remainingMs = this.#deadlineMs - this.#clock.monotonicMs();
      if (remainingMs > 0) this.#arm(remainingMs);
      else this.#onIdle();
    });
  }
}
