import { uptime } from 'node:os';
import type { Clock, Timer } from './clock.ts';

/** The longest delay that `setTimeout` supports. A longer one overflows, and the timer fires at once. */
const NODE_TIMER_MS_MAX = 2 ** 31 - 1;
/** A timer of this length is rounded up to the event loop's next millisecond. Shorter ones can't spare the time. */
const ROUNDED_TIMER_MS_MIN = 20;
/** The event loop counts the whole milliseconds of `hrtime`, which is this far ahead of `performance.now`. */
const LOOP_OFFSET_MS = Number(process.hrtime.bigint()) / 1e6 - performance.now();

export class RealClock implements Clock {
  /** The global is a getter that costs time, and every data request reads the clock twice. */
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
    // Node.js still wakes up at the time of a cleared timer, unless that timer was referenced.
    clearTimeout(this.#timeout.ref());
  }

  #arm(): NodeJS.Timeout {
    const nowMs = performance.now();
    const remainingMs = Math.max(0, Math.ceil(this.#deadlineMs - nowMs));
    // Rounded timers do not fire early, and those with the same deadline fire in one wake-up.
    const delayMs =
      remainingMs < ROUNDED_TIMER_MS_MIN
        ? remainingMs
        : Math.ceil(this.#deadlineMs + LOOP_OFFSET_MS) - Math.floor(nowMs + LOOP_OFFSET_MS);
    return setTimeout(() => this.#fire(), Math.min(delayMs, NODE_TIMER_MS_MAX)).unref();
  }

  #fire(): void {
    // A Node.js timer may fire a fraction of a millisecond early, which `Clock.setTimer` must not.
    if (performance.now() < this.#deadlineMs) this.#timeout = this.#arm();
    else this.#callback();
  }
}
