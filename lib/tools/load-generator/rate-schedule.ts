/**
 * Computes when each request of a fixed-rate load is due.
 *
 * A request's latency is measured from when it was due, not from when it was sent. Suppose a node stalls for
 * a second, so that no more requests can be sent. Measured from the send time, the requests that were held
 * back would look fast. That mistake is known as coordinated omission.
 */
export class RateSchedule {
  readonly #startMs: number;
  readonly #intervalMs: number;

  constructor(startMs: number, requestsPerS: number) {
    this.#startMs = startMs;
    this.#intervalMs = 1_000 / requestsPerS;
  }

  /** Returns the time at which the request with this zero-based index is due. */
  dueMs(index: number): number {
    return this.#startMs + index * this.#intervalMs;
  }

  /** Returns the number of requests that are due by `nowMs`. */
  dueCount(nowMs: number): number {
    if (nowMs < this.#startMs) return 0;
    const count = Math.floor((nowMs - this.#startMs) / this.#intervalMs) + 1;
    // Floating-point rounding can count one request too many, so check that the last one is really due. A
    // request that is sent before its due time could get a negative latency.
    return this.dueMs(count - 1) > nowMs ? count - 1 : count;
  }
}
