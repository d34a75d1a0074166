/**
 * A server for Redis' protocol that keeps its keys in a cluster. It uses only the public client, and has no data
 * of its own, so any number of gateways can serve one cluster. ARCHITECTURE.md shows the way of a command.
 */
import { once } from 'node:events';
import { type AddressInfo, type ListenOptions, type Server, type Socket, createServer } from 'node:net';
import { type ConnectOptions, connect } from '../client/index.ts';
import type { Environment } from '../env/environment.ts';
import { nextTurn } from '../env/time/clock.ts';
import { Connection } from './connection/connection.ts';
import { Session, type Shared } from './connection/session.ts';
import { GATEWAY_LIMITS } from './limits.ts';
import { ScriptCache } from './lua/script-cache.ts';
import { ScriptThread } from './lua/script-thread.ts';
import { bytesOfText } from './resp/reply.ts';
import { Database } from './store/database.ts';
import { KeyScans } from './store/key-scans.ts';
import { TransactionQueue } from './transactions/transaction-queue.ts';

export interface GatewayOptions {
  readonly environment: Pick<Environment, 'clock' | 'random'>;
  readonly urls: readonly string[];
  readonly access?: ConnectOptions;
  /** Database N has its keys under this prefix, followed by `N/`. */
  readonly prefix: string;
  readonly password?: string | undefined;
  readonly version: string;
  readonly warn: (message: string) => void;
}

/** Clients can invent any number of commands, so the gateway logs only this many different warnings. */
const WARNINGS_MAX = 1_000;
const KEEP_ALIVE_MS = 60_000;

export class Gateway {
  readonly #shared: Shared;
  readonly #server: Server;
  readonly #connections = new Set<Connection>();
  #acceptedCount = 0;

  constructor(options: GatewayOptions) {
    this.#shared = sharedPartsOf(options);
    this.#server = createServer(
      { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS },
      (socket) => this.#accept(socket),
    );
  }

  /** Reads a key and the time, to find a wrong URL, token or release early. @throws the client's errors. */
  async tryCluster(): Promise<void> {
    const { client, layout } = this.#shared.databases[0]!.database;
    await client.getBytes(layout.prefix, { timeout: '3s' });
    await client.now();
  }

  /** Returns the URL at which clients reach the gateway. */
  async listen(place: ListenOptions): Promise<string> {
    await once(this.#server.listen(place), 'listening');
    this.#server.on('error', (error) => this.#shared.warnOnce(`can't accept a connection: ${error.message}`));
    if (place.path !== undefined) return `unix://${place.path}`;
    const { address, family, port } = this.#server.address() as AddressInfo;
    return `redis://${family === 'IPv6' ? `[${address}]` : address}:${port}`;
  }

  /** Answers the commands that are running, and closes all connections. */
  async close(): Promise<void> {
    const closed = once(this.#server.close(), 'close');
    for (const connection of this.#connections) connection.end();
    await closed;
    await this.#shared.scriptThread.stop();
  }

  #accept(socket: Socket): void {
    this.#acceptedCount += 1;
    const connection = new Connection(socket, new Session(this.#shared, this.#acceptedCount));
    this.#connections.add(connection);
    socket.once('close', () => this.#connections.delete(connection));
    if (this.#connections.size <= GATEWAY_LIMITS.connectionsMax) return;
    socket.write('-ERR max number of clients reached\r\n');
    connection.end();
  }
}

function sharedPartsOf({
  environment,
  urls,
  access,
  prefix,
  password,
  version,
  warn,
}: GatewayOptions): Shared {
  const { clock, random } = environment;
  const client = connect(urls, { ...access, fresh: true, nodeHttp: true });
  const warnings = new Set<string>();
  const warnOnce = (message: string): void => {
    if (warnings.has(message) || warnings.size === WARNINGS_MAX) return;
    warnings.add(message);
    warn(message);
  };
  const parts = { clock, random, warnOnce, scriptThread: new ScriptThread(clock) };
  const databases = Array.from({ length: GATEWAY_LIMITS.databaseCount }, (_, index) => {
    const database = new Database(client, `${prefix}${index}/`);
    return { database, queue: new TransactionQueue(database, parts) };
  });
  let turnEnd: Promise<void> | undefined;
  return {
    ...parts,
    version,
    databases,
    password: password && bytesOfText(password),
    scripts: new ScriptCache(),
    scans: new KeyScans(random),
    untilTurnEnds: () => (turnEnd ??= nextTurn(clock).then(() => (turnEnd = undefined))),
  };
}
