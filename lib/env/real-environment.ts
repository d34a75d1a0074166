import { randomBytes } from 'node:crypto';
import type { Environment } from './environment.ts';
import { RealClock } from './time/real-clock.ts';
import { RealDisk } from './disk/real-disk.ts';
import { RealTransport } from './network/real-transport.ts';
import type { TlsCredentials } from './network/tls-credentials.ts';
import type { Random } from './random.ts';

export interface RealEnvironmentOptions {
  readonly connectTimeoutMs?: number;
  /** Returns the TLS credentials for outgoing connections. It is called for each https:// request. */
  readonly tls?: () => TlsCredentials;
}

/** Creates the environment of the real machine. The caller must close its transport. */
export function createRealEnvironment(options: RealEnvironmentOptions = {}): Environment {
  const clock = new RealClock();
  return {
    clock,
    disk: new RealDisk(),
    random: new RealRandom(),
    transport: new RealTransport({ clock, ...options }),
  };
}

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
