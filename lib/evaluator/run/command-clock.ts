import type { Clock } from '../../env/time/clock.ts';

/** If the cluster's time goes back by more than this, TIME follows it. */
const LEAD_US_MAX = 1_000_000;

/**
 * Gives each command a microsecond of its own, as a Redis does by running one after the other. Rate limiters use
 * the reply of TIME as the unique name of a request.
 */
export class CommandClock {
  readonly #clock: Clock;
  #nextUs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the first of `count` microseconds that no other command of this gateway gets. */
  reserve(clusterMs: number, count: number): number {
    // The cluster's time has whole milliseconds. The fraction keeps the times of several gateways apart.
    const nowUs = 1_000 * clusterMs + Math.floor(1_000 * (this.#clock.monotonicMs() % 1));
    const firstUs = this.#nextUs - nowUs > LEAD_US_MAX ? nowUs : Math.max(nowUs, this.#nextUs);
    this.#nextUs = firstUs + count;
    return firstUs;
  }
}
