/**
 * Lets many waiters share one timer, which is much cheaper than a timer for each. It is set for the earliest
 * deadline, and is not cancelled when a waiter finishes in time.
 */
import type { Clock, Timer } from './clock.ts';

export interface TimedWaiter {
  /** On the monotonic clock. */
  readonly deadlineMs: number;
}

export class SharedTimer<Waiter extends TimedWaiter> {
  readonly #clock: Clock;
  readonly #waiters: () => Iterable<Waiter>;
  readonly #onLate: (late: readonly Waiter[]) => void;
  #next: { readonly timer: Timer; readonly atMs: number } | undefined;

  /** @param onLate receives the waiters whose deadline has passed, possibly none, and must remove them. */
  constructor(clock: Clock, waiters: () => Iterable<Waiter>, onLate: (late: readonly Waiter[]) => void) {
    this.#clock = clock;
    this.#waiters = waiters;
    this.#onLate = onLate;
  }

  /** Makes sure that the timer fires by `deadlineMs`. Call it for each new waiter. */
  schedule(deadlineMs: number): void {
    if (this.#next !== undefined && this.#next.atMs <= deadlineMs) return;
    this.cancel();
    this.#next = {
      atMs: deadlineMs,
      timer: this.#clock.setTimer(deadlineMs - this.#clock.monotonicMs(), () => this.#onTimer()),
    };
  }

  /** Cancels the timer. Call it when no waiters remain. */
  cancel(): void {
    this.#next?.timer.cancel();
    this.#next = undefined;
  }

  #onTimer(): void {
    this.#next = undefined;
    const nowMs = this.#clock.monotonicMs();
    const late: Waiter[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const waiter of this.#waiters()) {
      if (waiter.deadlineMs <= nowMs) late.push(waiter);
      else nextMs = Math.min(nextMs, waiter.deadlineMs);
    }
    if (nextMs < Number.POSITIVE_INFINITY) this.schedule(nextMs);
    this.#onLate(late);
  }
}
