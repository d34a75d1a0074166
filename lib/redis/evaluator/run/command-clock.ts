import type { Clock } from '../../../env/time/clock.ts';

/**
 * The reply of TIME keeps increasing even if the cluster's clock is set back a little. TIME is then ahead of
 * the clock. If it is ahead by more than this many microseconds, it jumps back to match the clock.
 */
const LEAD_US_MAX = 1_000_000;

/**
 * Gives each command its own timestamp in microseconds. Some rate limiters use the reply of TIME as a unique
 * request id, so two commands must not see the same time. In Redis, the times differ simply because commands
 * run one after another.
 */
export class CommandClock {
  readonly #clock: Clock;
  #nextUs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Reserves `count` consecutive microsecond timestamps, and returns the first. */
  reserve(clusterMs: number, count: number): number {
    // The cluster's time has only whole milliseconds. Take the microseconds from the local clock, so that two
    // gateways are unlikely to give the same reply to TIME.
    const nowUs = 1_000 * clusterMs + Math.floor(1_000 * (this.#clock.monotonicMs() % 1));
    const firstUs = this.#nextUs - nowUs > LEAD_US_MAX ? nowUs : Math.max(nowUs, this.#nextUs);
    this.#nextUs = firstUs + count;
    return firstUs;
  }
}
