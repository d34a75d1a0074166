/** The part of a clock that the client needs. A node's `Clock` has this shape too. */
export interface Timers {
  /** Returns the milliseconds since some fixed moment. The result never decreases. */
  monotonicMs(): number;
  setTimer(delayMs: number, callback: () => void): Timer;
}

export interface Timer {
  cancel(): void;
}

/** The clocks and timers of the JavaScript runtime. A pending timer keeps the process alive. */
export const RUNTIME_TIMERS: Timers & { wallMs(): number } = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  setTimer(delayMs, callback) {
    const timer = setTimeout(callback, delayMs);
    return {
      cancel() {
        // Calling `unref` before `clearTimeout` saves time on Node.js, which has one internal list for all
        // timers of the same duration. With `unref`, Node.js keeps that list for the next timer.
        (timer as { unref?: () => void }).unref?.();
        clearTimeout(timer);
      },
    };
  },
};
