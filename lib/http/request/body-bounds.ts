import type { ShiplogError } from '../../base/errors.ts';

/** Limits the size of a request body. */
export interface BodyBounds {
  readonly bytesMax: number;
  /** Returns the error for a body over the limit. `got` describes the body's size in words. */
  readonly tooLarge: (got: string) => ShiplogError;
}
