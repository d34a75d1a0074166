import { once } from 'node:events';
import { type AddressInfo, type Socket, createServer } from 'node:net';
import { createRealEnvironment } from '../../lib/env/real-environment.ts';
import { Gateway, type GatewayOptions } from '../../lib/redis/gateway/gateway.ts';

export interface LocalGateway extends AsyncDisposable {
  readonly gateway: Gateway;
  readonly port: number;
  readonly log: readonly string[];
  /** The gateway's ends of its connections, in the order of their arrival. */
  readonly sockets: readonly Socket[];
}

/** Starts a gateway in this process. */
export async function startLocalGateway(
  nodes: readonly { readonly url: string }[],
  options: Partial<GatewayOptions> = {},
): Promise<LocalGateway> {
  const log: string[] = [];
  const note = (message: string): void => void log.push(message);
  const gateway = new Gateway({
    environment: createRealEnvironment(),
    urls: nodes.map(({ url }) => url),
    prefix: 'redis/',
    version: '0.0.0',
    name: 'local-gateway',
    hasNearCache: true,
    timeoutMs: 30_000,
    log: { warn: note, info: note },
    ...options,
  });
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => gateway.accept(socket));
  const sockets: Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const close = async (): Promise<void> => {
    server.close();
    await gateway.close();
  };
  return {
    gateway,
    port: (server.address() as AddressInfo).port,
    log,
    sockets,
    [Symbol.asyncDispose]: close,
  };
}
