/** A table removes the idempotency records that exceed either bound. */
export interface IdempotencyBounds {
  readonly keptMs: number;
  readonly countMax: number;
}
