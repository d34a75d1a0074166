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
        // Node.js has one internal list for all timers of the same duration. After `unref`, it keeps that
        // list for the next timer, which saves time.
        (timer as { unref?: () => void }).unref?.();
        clearTimeout(timer);
      },
    };
  },
};
