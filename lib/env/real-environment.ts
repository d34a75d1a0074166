import type { Environment } from './environment.ts';
import { RealClock } from './time/real-clock.ts';
import { RealDisk } from './disk/real-disk.ts';
import { RealRandom } from './real-random.ts';
import { RealTransport } from './network/real-transport.ts';
import type { TlsCredentials } from './network/tls-credentials.ts';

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
