/**
 * Lets the periodic work of a process share its wake-ups. A tick is a multiple of `TICK_MS` on the monotonic
 * clock. Periodic work ends its pause a little early until it has met a tick, and then stays on the ticks, if
 * its interval is a multiple of theirs. It is never late for the sake of a tick.
 */
import type { Clock, Timer } from './clock.ts';

export const TICK_MS = 250;
/**
 * A pause is shortened by at most this fraction, because some callers measure time by counting their runs.
 */
const EARLY_SHARE_MAX = 0.2;

/** Returns the monotonic time at which a pause of at most `pauseMs`, which begins at `fromMs`, ends. */
export function endOfPauseMs(fromMs: number, pauseMs: number): number {
  if (pauseMs < TICK_MS) return fromMs + pauseMs;
  return Math.max(lastTickMs(fromMs + pauseMs), fromMs + pauseMs * (1 - EARLY_SHARE_MAX));
}

/** Returns the last tick at or before the monotonic time `atMs`. */
export function lastTickMs(atMs: number): number {
  return Math.floor(atMs / TICK_MS) * TICK_MS;
}

/** Sets the timer for the next run of periodic work. */
export function setPauseTimer(clock: Clock, pauseMs: number, callback: () => void): Timer {
  const nowMs = clock.monotonicMs();
  return clock.setTimer(endOfPauseMs(nowMs, pauseMs) - nowMs, callback);
}
