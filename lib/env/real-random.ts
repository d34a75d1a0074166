import { randomBytes } from 'node:crypto';
import type { Random } from './random.ts';

export class RealRandom implements Random {
  /** Uses the system's cryptographic source, because cluster and epoch ids must never collide. */
  bytes(count: number): Buffer {
    return randomBytes(count);
  }

  /** Uses the cheap `Math.random`, which is good enough because callers use the result only for jitter. */
  uniform(): number {
    return Math.random();
  }
}
