/** A Lua script through the Redis gateway. The row `pair` measures its GET and SET. */
import { type Pair, startGateway, startShiplogPair } from '../deployed/pairs.ts';
import { whole } from '../markdown.ts';
import { benchmarkCommand } from '../peer-benchmark.ts';
import { PEER } from '../peer.ts';
import { median } from '../statistics.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport } from './row.ts';

const LIMITER =
  "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('expire', KEYS[1], 60) end return n";
const LIMITER_CALLS_PER_S = 5_000;

export const redisGateway: Row = { name: 'redis-gateway', heading: 'Redis gateway', run };

async function run(rig: Rig): Promise<RowReport> {
  const gateway = await startGateway(rig, await startShiplogPair(rig, 'https'));
  const limiterRates = await rig.rounds(() => limiterRate(gateway, rig.options.seconds));
  return {
    lines: [
      'For GET and SET, see the rows "gateway" and "Kvrocks" [beside those over HTTP](benchmarks.md#a-pair-as-it-is-deployed). The gateway\'s GETs and SETs use the same keys, so some of them are in the near cache.',
      'A SET of a cached key has to wait until the gateway has dropped the key from that cache.',
      '',
      `A rate limiter's Lua script reaches ${whole(median(limiterRates))} calls/s on a single key of a pair with TLS. ${PEER.name}'s own benchmark tool sends these calls over 64 connections.`,
    ],
  };
}

async function limiterRate({ target }: Pair, seconds: number): Promise<number> {
  const command = ['eval', LIMITER, '1', 'limit'];
  const requests = seconds * LIMITER_CALLS_PER_S;
  return (await benchmarkCommand({ url: target.url, command, connections: 64, requests })).rate;
}
