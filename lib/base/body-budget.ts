import { assert } from './errors.ts';

/**
 * Limits the total memory of the HTTP bodies on all connections. A reservation that would exceed the limit
 * fails at once instead of waiting.
 */
export class BodyBudget {
  readonly bytesMax: number;
  #usedBytes = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Creates an empty reservation, which the caller grows as the body arrives. */
  open(): BodyReservation {
    return new BodyReservation(this);
  }

  /**
   * Takes bytes from the budget. A negative number gives bytes back. Prefer `open`: it creates a reservation,
   * which remembers how many bytes to give back.
   * @returns false if the budget has too little left. Nothing is taken then.
   */
  take(bytes: number): boolean {
    if (bytes > 0 && this.#usedBytes + bytes > this.bytesMax) return false;
    this.#usedBytes += bytes;
    assert(this.#usedBytes >= 0, 'more of the body budget was given back than taken');
    return true;
  }
}

/** One body's share of the budget. */
export class BodyReservation {
  readonly #budget: BodyBudget;
  #bytes = 0;

  constructor(budget: BodyBudget) {
    this.#budget = budget;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Grows the reservation to at least `bytes`. Returns false and changes nothing if the budget is too low.
   */
  growTo(bytes: number): boolean {
    if (bytes <= this.#bytes) return true;
    if (!this.#budget.take(bytes - this.#bytes)) return false;
    this.#bytes = bytes;
    return true;
  }

  /** Sets the reservation to exactly `bytes`. Returns false and changes nothing if the budget is too low. */
  resizeTo(bytes: number): boolean {
    if (bytes > this.#bytes) return this.growTo(bytes);
    this.#budget.take(bytes - this.#bytes);
    this.#bytes = bytes;
    return true;
  }

  /** Returns all reserved bytes to the budget. Calling it twice is harmless. */
  release(): void {
    this.#budget.take(-this.#bytes);
    this.#bytes = 0;
  }
}
