import type { Random } from '../random.ts';

export interface Backoff {
  readonly firstMs: number;
  readonly maxMs: number;
}

/**
 * Returns the pause before a retry, which doubles up to its bound.
 * @param random varies the pause by up to half, so that several nodes don't retry at the same time.
 */
export function backoffMs({ firstMs, maxMs }: Backoff, doublings: number, random?: Random): number {
  return Math.min(firstMs * 2 ** doublings, maxMs) * (random === undefined ? 1 : 0.5 + random.uniform());
}
