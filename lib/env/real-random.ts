import { randomBytes } from 'node:crypto';
import type { Random } from './random.ts';

export class RealRandom implements Random {
  /** Uses the system's cryptographic source, because cluster and epoch ids must never collide. */
  bytes(count: number): Buffer {
    return randomBytes(count);
  }

  /** For jitter only, so the cheap generator is good enough. */
  uniform(): number {
    return Math.random();
  }
}
