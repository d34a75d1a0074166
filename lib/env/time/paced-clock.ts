/**
 * A clock that runs at most one due timer in each turn of the event loop. Clients that connect together also
 * time out together, and disconnecting hundreds at once would stall all other requests.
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

  /** Queues a callback behind the timers that are already due. */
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
