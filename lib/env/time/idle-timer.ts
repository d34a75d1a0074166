import type { Clock, Timer } from './clock.ts';

/**
 * Calls back once a connection has had no activity for too long. Restarting a running timer with the same
 * timeout costs only a clock reading, so the caller can restart it for every chunk that it receives.
 */
export class IdleTimer {
  readonly #clock: Clock;
  readonly #onIdle: (timeoutMs: number) => void;
  #timeoutMs = 0;
  #deadlineMs = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, onIdle: (timeoutMs: number) => void) {
    this.#clock = clock;
    this.#onIdle = onIdle;
  }

  /** Calls `onIdle` if `timeoutMs` passes without another restart. */
  restart(timeoutMs: number): void {
    if (timeoutMs < this.#timeoutMs) this.cancel();
    this.#timeoutMs = timeoutMs;
    this.#deadlineMs = this.#clock.monotonicMs() + timeoutMs;
    if (this.#timer === undefined) this.#arm(timeoutMs);
  }

  cancel(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #arm(delayMs: number): void {
    this.#timer = this.#clock.setTimer(delayMs, () => {
      this.#timer = undefined;
      const remainingMs = this.#deadlineMs - this.#clock.monotonicMs();
      if (remainingMs > 0) this.#arm(remainingMs);
      else this.#onIdle(this.#timeoutMs);
    });
  }
}
