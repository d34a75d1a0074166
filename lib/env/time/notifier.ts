import type { Clock } from './clock.ts';
import { SharedTimer, type TimedWaiter } from './shared-timer.ts';

/**
 * Lets a single loop sleep until it is notified of work or a timeout passes. A notification is lost if the
 * loop is not waiting, so the loop must check for work before it calls `next`.
 */
export class Notifier implements TimedWaiter {
  deadlineMs = 0;
  readonly #clock: Clock;
  /** It keeps running after a notification, because reusing it is cheaper than a new timer for each wait. */
  readonly #timer: SharedTimer<Notifier>;
  #wake: ((isNotified: boolean) => void) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#timer = new SharedTimer<Notifier>(
      clock,
      () => (this.#wake === undefined ? [] : [this]),
      (late) => {
        if (late.length > 0) this.#end(false);
      },
    );
  }

  notify(): void {
    this.#end(true);
  }

  /** Resolves to true on the next notification, or to false after `timeoutMs`. */
  next(timeoutMs: number): Promise<boolean> {
    this.deadlineMs = this.#clock.monotonicMs() + Math.max(0, timeoutMs);
    return new Promise((resolve) => {
      this.#wake = resolve;
      this.#timer.schedule(this.deadlineMs);
    });
  }

  /** Wakes the waiting loop and cancels the timer. */
  close(): void {
    this.#timer.cancel();
    this.notify();
  }

  #end(isNotified: boolean): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.(isNotified);
  }
}
