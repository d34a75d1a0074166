/** The Redis gateway in front of a deployed pair, beside direct HTTPS to that pair, the peer and PostgreSQL. */
import { isOnPath } from '../bench-process.ts';
import { type Load, measureLoads } from '../deployed/measure.ts';
import {
  type Pair,
  startGateway,
  startPeerPair,
  startPostgresPair,
  startShiplogPair,
} from '../deployed/pairs.ts';
import { samplesTable } from '../deployed/render.ts';
import { whole } from '../markdown.ts';
import { benchmarkCommand } from '../peer-benchmark.ts';
import { PEER, storeLabel } from '../peer.ts';
import { median } from '../statistics.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport } from './row.ts';

const LOADS: readonly Load[] = [
  { name: 'a lone GET', what: 'get', connections: 1 },
  { name: 'GET on 64 connections', what: 'get', connections: 64 },
  { name: 'a lone SET', what: 'set', connections: 1 },
  { name: 'SET on 64 connections', what: 'set', connections: 64 },
];
const LIMITER =
  "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('expire', KEYS[1], 60) end return n";
const LIMITER_CALLS_PER_S = 5_000;

export const redisGateway: Row = { name: 'redis-gateway', heading: 'Redis gateway', run };

async function run(rig: Rig): Promise<RowReport> {
  const direct = { ...(await startShiplogPair(rig, 'https')), label: 'HTTPS' };
  const gateway = await startGateway(rig, direct);
  const others = [await startPeerPair(rig), ...(isOnPath('postgres') ? [await startPostgresPair(rig)] : [])];
  const { samples } = await measureLoads(rig, [gateway, direct, ...others], LOADS);
  const limiterRates = await rig.rounds(() => limiterRate(gateway, rig.options.seconds));
  return {
    lines: [
      'This benchmark compares Redis commands through the gateway with HTTPS requests that go directly to the primary, and with the other stores.',
      'All run as in [A pair as it is deployed](#a-pair-as-it-is-deployed), and share the same cores. A "lone" command comes from a single connection.',
      '',
      "The GET and SET benchmarks use the same keys, so some of those keys are in the gateway's in-memory near cache.",
      'A SET of a cached key has to wait until the gateway has dropped the key from that cache.',
      '',
      ...samplesTable(samples, storeLabel('peer')),
      '',
      `A rate limiter's Lua script reaches ${whole(median(limiterRates))} calls/s on a single key. ${PEER.name}'s own benchmark tool sends these calls over 64 connections.`,
    ],
  };
}

async function limiterRate({ target }: Pair, seconds: number): Promise<number> {
  const command = ['eval', LIMITER, '1', 'limit'];
  const requests = seconds * LIMITER_CALLS_PER_S;
  return (await benchmarkCommand({ url: target.url, command, connections: 64, requests })).rate;
}
