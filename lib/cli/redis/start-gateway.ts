/** Starts a Redis gateway for `shiplog redis` and `shiplog cluster --redis`. */
import { once } from 'node:events';
import { lstat, rm } from 'node:fs/promises';
import { type AddressInfo, type ListenOptions, connect, createServer } from 'node:net';
import { ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import { msOf } from '../../client/time/duration.ts';
import { printable } from '../../env/observe/printable.ts';
import { Gateway, type GatewayOptions } from '../../redis/gateway.ts';
import type { CommandContext } from '../command-context.ts';

export const GATEWAY_DEFAULTS = { host: '127.0.0.1', port: 6379, prefix: 'redis/' } as const;

export interface StartedGateway {
  readonly gateway: Pick<Gateway, 'close'>;
  readonly url: string;
}

/**
 * A cluster that is away does not stop the start, because machines boot in any order.
 * @throws ShiplogError `port-in-use`, `bad-config`; the cluster's refusal of the token.
 */
export async function startGateway(
  { environment, terminal, version }: CommandContext,
  options: Omit<GatewayOptions, 'environment' | 'version' | 'log' | 'timeoutMs'>,
  place: ListenOptions,
): Promise<StartedGateway> {
  const warn = (message: string): void => terminal.warn(printable(message));
  const timeoutMs = msOf(options.access?.timeout ?? '15s');
  const gateway = new Gateway({ ...options, environment, version, timeoutMs, log: { warn, info: warn } });
  await gateway.tryCluster().catch((error: unknown) => {
    if (isShiplogError(error) && (error.status === 401 || error.status === 403)) throw error;
    warn(`the cluster can't be used yet: ${messageOf(error)}`);
  });
  try {
    if (place.path !== undefined) await removeDeadSocket(place.path);
    const socketOptions = {
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: 60_000,
    };
    const server = createServer(socketOptions, (socket) => gateway.accept(socket));
    await once(server.listen(place), 'listening');
    server.on('error', (error) => gateway.warn(`can't accept a connection: ${error.message}`));
    const close = (): Promise<void> => {
      server.close();
      return gateway.close();
    };
    if (place.path !== undefined) return { gateway: { close }, url: `unix://${place.path}` };
    const { address, family, port } = server.address() as AddressInfo;
    return { gateway: { close }, url: `redis://${family === 'IPv6' ? `[${address}]` : address}:${port}` };
  } catch (cause) {
    const isTaken = (cause as NodeJS.ErrnoException).code === 'EADDRINUSE';
    const reason = isTaken ? 'it is taken, perhaps by Redis; stop that, or name another' : messageOf(cause);
    const message = `the gateway can't listen on ${place.path ?? `port ${place.port}`}: ${reason}`;
    throw new ShiplogError(isTaken ? 'port-in-use' : 'bad-config', message, { cause });
  }
}

/** A gateway that was killed leaves its socket behind. Any other obstacle is for `listen` to report. */
async function removeDeadSocket(path: string): Promise<void> {
  const stats = await lstat(path).catch(() => undefined);
  if (stats?.isSocket() !== true) return;
  const probe = connect(path);
  try {
    await once(probe, 'connect');
    probe.destroy();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ECONNREFUSED') await rm(path);
  }
}
