/**
 * A clock that runs at most one expired timer in each turn of the event loop, so that other work can run in
 * between. Clients that connect together also time out together, and disconnecting hundreds of them in one
 * turn would stall all other requests.
 */
import type { Clock, Timer } from './clock.ts';

export class PacedClock implements Clock {
  readonly #clock: Clock;
  readonly #due: (() => void)[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  monotonicMs(): number {
    return this.#clock.monotonicMs();
  }

  wallMs(): number {
    return this.#clock.wallMs();
  }

  sinceBootMs(): number {
    return this.#clock.sinceBootMs();
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    let isCancelled = false;
    const timer = this.#clock.setTimer(delayMs, () => {
      this.inTurn(() => {
        if (!isCancelled) callback();
      });
    });
    return {
      cancel: () => {
        isCancelled = true;
        timer.cancel();
      },
    };
  }

  defer(callback: () => void): void {
    this.#clock.defer(callback);
  }

  /** Runs a callback in a turn of the event loop of its own, after those that are already queued. */
  inTurn(callback: () => void): void {
    this.#due.push(callback);
    if (this.#due.length === 1) this.#clock.defer(this.#callNext);
  }

  readonly #callNext = (): void => {
    const callback = this.#due.shift()!;
    if (this.#due.length > 0) this.#clock.defer(this.#callNext);
    callback();
  };
}
