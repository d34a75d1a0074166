/**
 * Computes when each request of a fixed-rate load is due.
 *
 * Latency counts from the due time, to avoid coordinated omission: measured from the send time, requests that
 * a stalled node has held back would look fast.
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
    // Rounding can count one request too many. Sent early, it could get a negative latency.
    return this.dueMs(count - 1) > nowMs ? count - 1 : count;
  }
}
