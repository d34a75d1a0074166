import type { Clock } from '../../env/time/clock.ts';

/**
 * If the cluster's clock is set back, the timestamps of commands keep increasing, and so run ahead of it. If
 * they are more than this many microseconds ahead, they jump back to the clock's time. Only then does the
 * reply of TIME go backwards.
 */
const LEAD_US_MAX = 1_000_000;

/**
 * Assigns each command a distinct timestamp in microseconds, as Redis does in effect by running commands one
 * at a time. Rate limiters use the reply of TIME as a unique id for a request.
 */
export class CommandClock {
  readonly #clock: Clock;
  #nextUs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Reserves `count` consecutive microsecond timestamps, and returns the first. */
  reserve(clusterMs: number, count: number): number {
    // The cluster's clock has whole milliseconds. Adding a local fraction makes it unlikely that two gateways
    // assign the same timestamp.
    const nowUs = 1_000 * clusterMs + Math.floor(1_000 * (this.#clock.monotonicMs() % 1));
    const firstUs = this.#nextUs - nowUs > LEAD_US_MAX ? nowUs : Math.max(nowUs, this.#nextUs);
    this.#nextUs = firstUs + count;
    return firstUs;
  }
}
