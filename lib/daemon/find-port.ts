import type { Clock } from '../env/time/clock.ts';
import { realRawConnect } from '../env/network/real-raw-connection.ts';
import type { Logger } from '../env/observe/logger.ts';
import { portInUse } from '../env/network/listen-error.ts';
import { HttpListener } from '../http/connection/listener.ts';
import { OpenStreams } from '../http/connection/open-streams.ts';

export interface WantedPort {
  readonly host: string;
  /** The configured port. 0 means any free port. */
  readonly port: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Returns the port on which the node will listen after recovery, and checks that it is free.
 *
 * The check tries to connect to the port, and does not bind it. During even a brief bind, a client could
 * connect and be cut off. That client would not know whether its write happened.
 * @throws ShiplogError `port-in-use`, or `no-such-address` if the host is not an address of this machine.
 */
export async function findPort({ host, port, clock, logger }: WantedPort): Promise<number> {
  const any = new HttpListener({
    host,
    port: 0,
    handler: async (_request, response) => void response.destroy(),
    streams: new OpenStreams(),
    clock,
    logger,
  });
  const free = await any.listen();
  await any.close({ graceMs: 0 });
  if (port === 0) return free.port;
  if (await isListening(host, port, clock)) throw portInUse(host, port);
  return port;
}

async function isListening(host: string, port: number, clock: Clock): Promise<boolean> {
  try {
    const connection = await realRawConnect(clock)(
      `http://${host.includes(':') ? `[${host}]` : host}:${port}`,
      { onBytes: () => {}, onLost: () => {} },
    );
    connection.close();
    return true;
  } catch {
    return false;
  }
}
