/** A Redis gateway with its listeners, for `shiplog redis` and `shiplog cluster --redis`. */
import { type AddressInfo, type Server, type Socket, createServer } from 'node:net';
import { hostname } from 'node:os';
import { ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import { connectionFailureOf } from '../../client/request/connection-failure.ts';
import type { Environment } from '../../env/environment.ts';
import { TlsAcceptor } from '../../env/network/tls-acceptor.ts';
import type { TlsCredentials, TlsIdentity } from '../../env/network/tls-credentials.ts';
import { createMetricsServer } from '../../env/observe/metrics-server.ts';
import { printable } from '../../env/observe/printable.ts';
import { Gateway, type GatewayOptions, type GatewaySettings } from '../gateway/gateway.ts';
import { outerSitesOf } from '../gateway/store/site-marks.ts';
import { isMisconfiguration } from '../gateway/store/circuit-breaker.ts';
import { gatewayMetrics } from './gateway-metrics.ts';
import {
  type ListenAddress,
  type LocalhostAddress,
  type TcpAddress,
  isLoopback,
  lacksIpv6,
  listenAt,
} from './listen-address.ts';
import { DEFAULT_GATEWAY_PREFIX } from '../protocol/event-flags.ts';

export const GATEWAY_DEFAULTS = {
  host: '127.0.0.1',
  port: 6379,
  prefix: DEFAULT_GATEWAY_PREFIX,
  timeoutMs: 15_000,
  hasNearCache: true,
} as const;

/** What a gateway needs from the command that runs it. */
export interface GatewayContext {
  readonly environment: Environment;
  readonly version: string;
  readonly terminal: {
    note(text: string): void;
    warn(text: string): void;
  };
}

/** The settings that can change while a gateway runs. */
export interface LoadedSettings {
  readonly urls: readonly string[];
  readonly token?: string;
  readonly password?: string;
  readonly tls?: TlsCredentials;
}

export interface GatewayServerOptions extends Pick<
  GatewayOptions,
  | 'prefix'
  | 'hasNearCache'
  | 'readFrom'
  | 'hasOnlyWorkers'
  | 'timeoutMs'
  | 'memoryBytesMax'
  | 'collectionBytesMax'
  | 'leafBytes'
  | 'scriptBatchKeys'
  | 'pageCacheBytes'
> {
  readonly settings: LoadedSettings;
  readonly addresses: readonly (ListenAddress | LocalhostAddress)[];
  readonly metricsAddress?: TcpAddress | undefined;
  /** Lets a gateway with a token listen on loopback without a password. */
  readonly trustsLocalUsers?: boolean;
}

type Protection = Pick<GatewayServerOptions, 'settings' | 'trustsLocalUsers'>;

const SOCKET_OPTIONS = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: 60_000 };

export class GatewayServer {
  readonly #context: GatewayContext;
  readonly #gateway: Gateway;
  readonly #tls: TlsAcceptor | undefined;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();
  readonly #urls: string[] = [];

  /**
   * A cluster that is away does not stop the start, because machines boot in any order.
   * @throws ShiplogError `port-in-use`, `bad-flag`, `bad-config`; an error of the cluster for which `stopsStart` is true.
   */
  static async start(context: GatewayContext, options: GatewayServerOptions): Promise<GatewayServer> {
    const { addresses, metricsAddress, ...gatewayOptions } = options;
    for (const address of addresses) {
      const host = 'localhostPort' in address ? 'localhost' : 'host' in address ? address.host : undefined;
      const need = host === undefined ? undefined : missingProtection(host, options);
      if (need !== undefined) throw new ShiplogError('bad-flag', `a gateway on ${host} needs ${need}`);
    }
    if (outerSitesOf(options.prefix).includes(GATEWAY_DEFAULTS.prefix)) {
      throw new ShiplogError(
        'bad-flag',
        `a gateway with the default prefix would take the keys under --prefix ${options.prefix} for its own: ` +
          `choose a prefix outside ${GATEWAY_DEFAULTS.prefix}, and copy the site's keys to that gateway with shiplog export`,
      );
    }
    const server = new GatewayServer(context, gatewayOptions);
    try {
      const isUsable = await server.#tryCluster();
      const marking = server.#gateway.markSite();
      if (isUsable) await marking;
      for (const address of addresses) {
        if ('localhostPort' in address) await server.#serveLocalhost(address, options);
        else await server.#serveRedis(address, options);
      }
      server.#gateway.joinSurveys();
      server.#gateway.startReports();
      // Probes use this port, so it opens last.
      if (metricsAddress !== undefined) await server.#serveMetrics(metricsAddress);
      return server;
    } catch (error) {
      await server.close();
      throw error;
    }
  }

  private constructor(
    context: GatewayContext,
    { settings, ...options }: Omit<GatewayServerOptions, 'addresses'>,
  ) {
    const { environment, terminal, version } = context;
    const log = {
      warn: (message: string) => terminal.warn(message),
      info: (message: string) => terminal.note(printable(message)),
    };
    this.#context = context;
    const name = `${hostname()}:${process.pid}`;
    this.#gateway = new Gateway({ ...options, ...accessOf(settings), environment, version, name, log });
    this.#tls = settings.tls?.identity && this.#tlsAcceptor(settings.tls.identity);
  }

  /** Says where clients reach the gateway. */
  get url(): string {
    return this.#urls.join(' and ');
  }

  reconfigure(settings: LoadedSettings): void {
    this.#gateway.reconfigure(accessOf(settings));
    if (settings.tls?.identity !== undefined) this.#tls?.useIdentity(settings.tls.identity);
  }

  /** Stops listening, and drains the connections. */
  async close(): Promise<void> {
    for (const server of this.#servers) server.close();
    await this.#gateway.close();
    // Scrapes and unfinished handshakes are left.
    for (const socket of this.#sockets) socket.destroy();
  }

  #tlsAcceptor(identity: TlsIdentity): TlsAcceptor {
    return new TlsAcceptor({
      clock: this.#context.environment.clock,
      identity,
      plainReply: '-ERR this gateway expects TLS: connect with rediss://\r\n',
      onSecure: (socket) => this.#gateway.accept(socket),
      onPlain: () =>
        this.#gateway.warn('a client connected without TLS: its URL has to begin with rediss://'),
      onFailure: (reason) => this.#gateway.warn(`a client's TLS handshake failed: ${reason}`),
    });
  }

  /** Returns false if the cluster is away. */
  async #tryCluster(): Promise<boolean> {
    try {
      await this.#gateway.tryCluster();
      return true;
    } catch (error) {
      if (isShiplogError(error, 'prefix-required')) {
        const message = `${error.message}; pass a --prefix that the token covers`;
        throw new ShiplogError('prefix-required', message, { cause: error });
      }
      if (stopsStart(error)) throw error;
      this.#gateway.warn(`the cluster can't be used yet: ${messageOf(error)}`);
      return false;
    }
  }

  /** Some clients try only one address of `localhost`. The gateway's URL names 127.0.0.1, which always works. */
  async #serveLocalhost(
    { localhostPort, reusePort }: LocalhostAddress,
    protection: Protection,
  ): Promise<void> {
    const first = await this.#serveRedis({ host: '127.0.0.1', port: localhostPort, reusePort }, protection);
    const { port } = first.address() as AddressInfo;
    try {
      await this.#listen(this.#createRedisServer(), { host: '::1', port, reusePort });
    } catch (error) {
      if (lacksIpv6(error)) return;
      this.#gateway.warn(`clients have to name 127.0.0.1, not localhost, because on ::1 ${messageOf(error)}`);
    }
  }

  async #serveRedis(address: ListenAddress, protection: Protection): Promise<Server> {
    const server = this.#createRedisServer();
    await this.#listen(server, address);
    const bound = server.address();
    if (bound === null || typeof bound === 'string') {
      this.#urls.push(bound === null ? "systemd's Unix socket" : `unix://${bound}`);
      return server;
    }
    // The address of an inherited socket is known only now. No connection is accepted within this turn.
    const need = 'fd' in address ? missingProtection(bound.address, protection) : undefined;
    if (need !== undefined) {
      throw new ShiplogError('bad-config', `systemd's socket at ${bound.address} needs ${need}`);
    }
    const host = bound.family === 'IPv6' ? `[${bound.address}]` : bound.address;
    this.#urls.push(`${this.#tls === undefined ? 'redis' : 'rediss'}://${host}:${bound.port}`);
    return server;
  }

  #createRedisServer(): Server {
    return createServer(SOCKET_OPTIONS, (socket) => (this.#tls ?? this.#gateway).accept(socket));
  }

  #serveMetrics(address: TcpAddress): Promise<void> {
    const server = createMetricsServer(() => gatewayMetrics(this.#gateway.figures()));
    return this.#listen(server, address);
  }

  async #listen(server: Server, address: ListenAddress): Promise<void> {
    this.#servers.push(server);
    server.on('connection', (socket) => {
      this.#sockets.add(socket);
      socket.once('close', () => this.#sockets.delete(socket));
    });
    await listenAt(server, address);
    server.on('error', (error) => this.#gateway.warn(`can't accept a connection: ${error.message}`));
  }
}

/**
 * Returns true if this error of the first read shows settings or nodes that can never work. An unknown host does not:
 * the name of a container appears in DNS only once that container runs.
 */
export function stopsStart(error: unknown): boolean {
  if (isShiplogError(error, 'outdated-member')) return true;
  return isMisconfiguration(error) && connectionFailureOf(error) !== 'unknown-host';
}

/** Says what a TCP port on `host` lacks, and why. A Unix socket needs nothing, because it has file permissions. */
function missingProtection(host: string, { settings, trustsLocalUsers }: Protection): string | undefined {
  if (settings.password !== undefined) return undefined;
  if (!isLoopback(host)) return '--password-file: anyone who reaches the gateway could use its token';
  if (settings.token === undefined || trustsLocalUsers === true) return undefined;
  return (
    '--password-file: every user of this machine could use its token. ' +
    'Or listen on a Unix socket with --socket, or accept that with --no-password'
  );
}

function accessOf({ urls, token, tls, password }: LoadedSettings): GatewaySettings {
  return { urls, access: { token, ca: tls?.serverCas }, password };
}
