/** Starts the gateways of a campaign. Their logs lie beside those of the nodes. */
import type { ChildProcess } from 'node:child_process';
import { createWriteStream } from 'node:fs';

import { Redis, type RedisOptions } from 'ioredis';

import { freePort } from '../../../support/free-port.ts';
import { checkOut, releases } from '../../../support/previous-version.ts';
import { ServerProcess } from '../../../support/server-process.ts';
import type { ArbitratedCluster } from '../rig/arbitrated-cluster.ts';
import type { Workbench } from '../rig/workbench.ts';
import { GATEWAY_TIMEOUT_MS } from './faults.ts';
import { TENANT_PREFIX, type TokenFiles } from './tokens.ts';
import { LAUNCHER } from '../../../support/program.ts';

/** A collection of more than twice this size gets pages. */
const PAGE_FLAGS = ['--page-size', '64'];

type ConnectOptions = Pick<RedisOptions, 'db' | 'lazyConnect' | 'retryStrategy' | 'enableReadyCheck'>;

export interface Gateway {
  readonly name: string;
  readonly server: ServerProcess;
  readonly connect: (options?: ConnectOptions) => Redis;
}

/** Runs on the clients' machine. */
export interface LocalGateway extends Gateway {
  readonly port: number;
}

/** Runs on a machine of its own, so that the router can cut it off. Clients reach it through a Unix socket. */
export interface RemoteGateway extends Gateway {
  readonly address: string;
}

export interface SiteGateways {
  /** These two, the remote one and the tenant's run this checkout. */
  readonly current: readonly LocalGateway[];
  readonly remote: RemoteGateway;
  /** Has a token with a quota, and a prefix of its own. */
  readonly tenant: LocalGateway;
  /** Runs the last release. */
  readonly previous: LocalGateway;
  /** Starts a further gateway, which treats every script as a large one. Its user may kill it. */
  readonly startForLargeScripts: () => Promise<LocalGateway>;
}

export async function startGateways(
  { cluster, network }: ArbitratedCluster,
  workbench: Workbench,
  tokenFiles: TokenFiles,
): Promise<SiteGateways> {
  const start = (
    name: string,
    program: readonly string[],
    flags: readonly string[],
  ): Promise<ServerProcess> => {
    const common = ['--url', cluster.urls.join(), '--timeout', `${GATEWAY_TIMEOUT_MS}ms`];
    const tokenFile = name === 'tenant' ? tokenFiles.tenant : tokenFiles.admin;
    return ServerProcess.start({
      command: [...program, 'redis', ...common, '--token-file', tokenFile, ...flags],
      variables: { SHIPLOG_NO_PASSWORD: 'true' },
      onSpawn: (child) => adopt(name, child, workbench),
      isReady: (output) => output.includes('listens at'),
    });
  };
  const local = async (name: string, program = LAUNCHER, flags = PAGE_FLAGS): Promise<LocalGateway> => {
    const port = await freePort();
    const server = await start(name, [program], ['--port', String(port), ...flags]);
    return { name, server, port, connect: (options) => new Redis({ ...options, host: '127.0.0.1', port }) };
  };
  const distant = async (name: string): Promise<RemoteGateway> => {
    const { address, launcher } = await network.addMachine();
    const path = workbench.path(`${name}.sock`);
    const server = await start(name, [...launcher, LAUNCHER], ['--socket', path, ...PAGE_FLAGS]);
    return { name, server, address, connect: (options) => new Redis({ ...options, path }) };
  };
  const previousRelease = releases()[0]!;
  const [one, two, remote, tenant, previous] = await Promise.all([
    local('one'),
    local('two'),
    distant('three'),
    local('tenant', LAUNCHER, ['--prefix', TENANT_PREFIX, ...PAGE_FLAGS]),
    local(previousRelease.version, checkOut(previousRelease, workbench.path('previous-release'))),
  ]);
  const startForLargeScripts = (): Promise<LocalGateway> =>
    local('scripts', LAUNCHER, ['--script-batch-keys', '0']);
  return { current: [one, two], remote, tenant, previous, startForLargeScripts };
}

/** Returns the gateways that share the site's keys, and know queues and messages. */
export function queueingGatewaysOf({ current, remote }: SiteGateways): Gateway[] {
  return [...current, remote];
}

/** Returns a client that neither connects again nor repeats a command. */
export async function connectOnce({ connect }: Gateway, db: number): Promise<Redis> {
  const redis = connect({ db, lazyConnect: true, retryStrategy: () => null, enableReadyCheck: false });
  // An error also closes the connection, which its user notices.
  await redis.on('error', () => {}).connect();
  return redis;
}

/** Returns the field `shiplog_near_cache_NAME` of INFO. */
export async function nearCacheFigure({ connect }: Gateway, name: string): Promise<number> {
  const redis = connect();
  const info = await redis.info('shiplog').finally(() => redis.disconnect());
  return Number(new RegExp(`^shiplog_near_cache_${name}:(\\d+)`, 'm').exec(info)![1]);
}

function adopt(name: string, child: ChildProcess, workbench: Workbench): void {
  workbench.addProcess(child);
  const log = createWriteStream(workbench.path(`gateway-${name}.log`), { flags: 'a' });
  child.stdout!.pipe(log, { end: false });
  child.stderr!.pipe(log, { end: false });
  child.once('close', () => log.end());
}
