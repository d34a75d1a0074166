import type { Clock } from './clock.ts';
import { SharedTimer, type TimedWaiter } from './shared-timer.ts';

/**
 * For a loop that waits until there is something to do, and goes on by itself when it has waited long enough.
 */
export class Notifier implements TimedWaiter {
  deadlineMs = 0;
  readonly #clock: Clock;
  /** Stays set when the bell rings: to set another one for each wait would cost more than the rest. */
  readonly #timer: SharedTimer<Notifier>;
  #wake: ((isRung: boolean) => void) | undefined;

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

  /** Nothing where nobody waits. */
  ring(): void {
    this.#end(true);
  }

  /** Resolves to true when it rings, or to false after `timeoutMs`. */
  next(timeoutMs: number): Promise<boolean> {
    this.deadlineMs = this.#clock.monotonicMs() + Math.max(0, timeoutMs);
    return new Promise((resolve) => {
      this.#wake = resolve;
      this.#timer.watch(this.deadlineMs);
    });
  }

  /** Rings for the last time, and leaves no timer behind. */
  close(): void {
    this.#timer.cancel();
    this.ring();
  }

  #end(isRung: boolean): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.(isRung);
  }
}
