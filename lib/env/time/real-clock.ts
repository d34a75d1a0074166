import { uptime } from 'node:os';
import type { Clock, Timer } from './clock.ts';

/** The longest delay that `setTimeout` supports. A longer one overflows, and the timer fires at once. */
const NODE_TIMER_MS_MAX = 2 ** 31 - 1;
/** A timer of this length gets one more millisecond. Otherwise one in four fires early, and is set again. */
const PADDED_TIMER_MS_MIN = 20;

export class RealClock implements Clock {
  /**
   * A cached reference to the global `performance`. The global is a getter that costs time on each access,
   * and every data request reads the clock twice.
   */
  readonly #performance = performance;

  monotonicMs(): number {
    return this.#performance.now();
  }

  wallMs(): number {
    return Date.now();
  }

  sinceBootMs(): number {
    return uptime() * 1_000;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    return new RealTimer(this.monotonicMs() + Math.max(0, delayMs), callback);
  }

  defer(callback: () => void): void {
    setImmediate(callback);
  }
}

class RealTimer implements Timer {
  readonly #deadlineMs: number;
  readonly #callback: () => void;
  #timeout: NodeJS.Timeout;

  constructor(deadlineMs: number, callback: () => void) {
    this.#deadlineMs = deadlineMs;
    this.#callback = callback;
    this.#timeout = this.#arm();
  }

  cancel(): void {
    clearTimeout(this.#timeout);
  }

  #arm(): NodeJS.Timeout {
    const remainingMs = Math.max(0, Math.ceil(this.#deadlineMs - performance.now()));
    const delayMs = remainingMs < PADDED_TIMER_MS_MIN ? remainingMs : remainingMs + 1;
    return setTimeout(() => this.#fire(), Math.min(delayMs, NODE_TIMER_MS_MAX)).unref();
  }

  #fire(): void {
    // If the deadline has not come yet, set the timer again. A Node.js timer may fire a fraction of a
    // millisecond early, but a timer from `Clock.setTimer` must never fire early.
    if (performance.now() < this.#deadlineMs) this.#timeout = this.#arm();
    else this.#callback();
  }
}
