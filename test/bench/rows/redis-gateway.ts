/** The Redis gateway in front of a deployed pair, beside direct HTTP to that pair and beside the peer. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { type Load, measureLoads } from '../deployed/measure.ts';
import { type Pair, SHIPLOG, startPeerPair, startShiplogPair } from '../deployed/pairs.ts';
import { samplesTable } from '../deployed/render.ts';
import { whole } from '../markdown.ts';
import { PEER } from '../peer.ts';
import { median } from '../statistics.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport } from './row.ts';

const BUSY_LOADS: readonly Load[] = [
  { name: 'GET on 64 connections', what: 'get', connections: 64 },
  { name: 'SET on 64 connections', what: 'set', connections: 64 },
];
const LONE_GET: Load = { name: 'a lone GET', what: 'get', connections: 1 };
const LIMITER =
  "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('expire', KEYS[1], 60) end return n";
const LIMITER_CALLS_PER_S = 5_000;

export const redisGateway: Row = { name: 'redis-gateway', heading: 'Redis gateway', run };

async function run(rig: Rig): Promise<RowReport> {
  const direct = { ...(await startShiplogPair(rig, 'http')), label: 'HTTP' };
  const gateway = await startGateway(rig, direct);
  const { samples } = await measureLoads(
    rig,
    [direct, gateway, await startPeerPair(rig)],
    [...BUSY_LOADS, LONE_GET],
  );
  const limiterRates = await rig.rounds(() => limiterRate(gateway, rig.options.seconds));
  return {
    lines: [
      'The gateway stands in front of that pair, and shares the cores with it.',
      '',
      ...samplesTable(samples, direct.label),
      '',
      `A limiter's script on one key makes ${whole(median(limiterRates))} calls/s, from 64 connections of ${PEER.name}'s own benchmark.`,
    ],
  };
}

async function startGateway(rig: Rig, { target, pids }: Pair): Promise<Pair> {
  const command = [SHIPLOG, 'redis', '--port', '0', '--url', target.url, '--token-file', target.tokenFile!];
  const gateway = rig.start(command, undefined);
  const url = (await gateway.readyUrl()).replace('redis:', 'http:');
  return { label: 'gateway', pids: [...pids, gateway.pid], target: { url, protocol: 'resp' } };
}

async function limiterRate({ target }: Pair, seconds: number): Promise<number> {
  const flags = [
    '-p',
    new URL(target.url).port,
    '-c',
    '64',
    '-n',
    `${Math.ceil(seconds * LIMITER_CALLS_PER_S)}`,
    '-q',
  ];
  const { stdout } = await promisify(execFile)(PEER.program.replace('server', 'benchmark'), [
    ...flags,
    'eval',
    LIMITER,
    '1',
    'limit',
  ]);
  return Number(/([\d.]+) requests per second/.exec(stdout)![1]);
}
