/**
 * The clock by which clients are cut. Those who came together are also late together, and to cut hundreds of
 * them at once would keep everybody else waiting: so of the timers that are due, each turn of the event loop
 * calls back one.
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

  /** Calls back behind the timers that are due, as one of them. */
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
