/**
 * One timer for many who wait, of whom hardly any ever waits to the end. It is set for the earliest deadline
 * that there was then.
 */
import type { Clock, Timer } from './clock.ts';

export interface TimedWaiter {
  /** As of the monotonic clock. */
  readonly deadlineMs: number;
}

export class SharedTimer<Waiter extends TimedWaiter> {
  readonly #clock: Clock;
  readonly #waiters: () => Iterable<Waiter>;
  readonly #onLate: (late: readonly Waiter[]) => void;
  #next: { readonly timer: Timer; readonly atMs: number } | undefined;

  /**
   * @param waiters all who wait now.
   * @param onLate told of those whose deadline has passed, maybe of none; they are to wait no longer.
   */
  constructor(clock: Clock, waiters: () => Iterable<Waiter>, onLate: (late: readonly Waiter[]) => void) {
    this.#clock = clock;
    this.#waiters = waiters;
    this.#onLate = onLate;
  }

  /** To be called with the deadline of each that begins to wait. */
  watch(deadlineMs: number): void {
    if (this.#next !== undefined && this.#next.atMs <= deadlineMs) return;
    this.cancel();
    this.#next = {
      atMs: deadlineMs,
      timer: this.#clock.setTimer(deadlineMs - this.#clock.monotonicMs(), () => this.#look()),
    };
  }

  /** Nobody waits any more. */
  cancel(): void {
    this.#next?.timer.cancel();
    this.#next = undefined;
  }

  #look(): void {
    this.#next = undefined;
    const nowMs = this.#clock.monotonicMs();
    const late: Waiter[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const waiter of this.#waiters()) {
      if (waiter.deadlineMs <= nowMs) late.push(waiter);
      else nextMs = Math.min(nextMs, waiter.deadlineMs);
    }
    if (nextMs < Number.POSITIVE_INFINITY) this.watch(nextMs);
    this.#onLate(late);
  }
}
