/**
 * The only source of time for a node, so that the simulation can control it.
 *
 * Timeouts use the monotonic clock, which stops while the machine is suspended (see `SuspendDetector`). The
 * wall clock provides timestamps.
 */
export interface Clock {
  /** Returns the milliseconds, with fractions, since an arbitrary fixed moment. The value never decreases. */
  monotonicMs(): number;
  /** Unix time in whole milliseconds; may jump. */
  wallMs(): number;
  /**
   * Returns the milliseconds since the machine booted, including time spent suspended. The call is slow, and
   * on some systems its resolution is only one second.
   */
  sinceBootMs(): number;
  /** Calls back once, not before `delayMs` have passed. A timer never keeps a process alive. */
  setTimer(delayMs: number, callback: () => void): Timer;
  /** Calls back after the pending I/O events, like `setImmediate`. */
  defer(callback: () => void): void;
}

export interface Timer {
  cancel(): void;
}

export interface Deadline {
  readonly signal: AbortSignal;
  readonly cancel: () => void;
}

/** Returns a signal that aborts with `reason()` after `delayMs`, unless the deadline is cancelled first. */
export function deadlineAfter(clock: Clock, delayMs: number, reason: () => Error): Deadline {
  const controller = new AbortController();
  const timer = clock.setTimer(delayMs, () => controller.abort(reason()));
  return { signal: controller.signal, cancel: () => timer.cancel() };
}

/** Resolves after `delayMs`; rejects with the signal's reason when aborted first. */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted === true) {
      reject(signal.reason as Error);
      return;
    }
    const onAbort = (): void => {
      timer.cancel();
      reject(signal!.reason as Error);
    };
    const timer = clock.setTimer(delayMs, () => {
      signal?.removeEventListener('abort', onAbort);
      resolve();
    });
    signal?.addEventListener('abort', onAbort, { once: true });
  });
}

/** Resolves in the next turn of the event loop. */
export function nextTurn(clock: Clock): Promise<void> {
  return new Promise((resolve) => clock.defer(resolve));
}
