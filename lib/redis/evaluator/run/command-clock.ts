import type { Clock } from '../../../env/time/clock.ts';

/** TIME keeps increasing when the cluster's clock is set back, unless it would lead by more than this. */
const LEAD_US_MAX = 1_000_000;

/** Gives each command its own microsecond, because some rate limiters use TIME as a unique request id. */
export class CommandClock {
  readonly #clock: Clock;
  #nextUs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Reserves `count` consecutive microsecond timestamps, and returns the first. */
  reserve(clusterMs: number, count: number): number {
    // The cluster's time has whole milliseconds. Local microseconds make a tie between gateways unlikely.
    const nowUs = 1_000 * clusterMs + Math.floor(1_000 * (this.#clock.monotonicMs() % 1));
    const firstUs = this.#nextUs - nowUs > LEAD_US_MAX ? nowUs : Math.max(nowUs, this.#nextUs);
    this.#nextUs = firstUs + count;
    return firstUs;
  }
}
