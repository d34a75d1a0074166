import type { Clock } from './clock.ts';

/** A moment on both the monotonic clock and the wall clock. The monotonic one stops while a machine is suspended. */
export interface Instant {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export function instantOf(clock: Clock): Instant {
  return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
}

/** Goes by the clock that has advanced further. So neither a suspend nor a wall clock that is set back lowers it. */
export function msSince(instant: Instant, clock: Clock): number {
  return Math.max(clock.monotonicMs() - instant.monotonicMs, clock.wallMs() - instant.wallMs);
}
