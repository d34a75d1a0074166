/** Many callers change one key of a deployed pair, through more and more gateways or JavaScript clients. */
import { Redis } from 'ioredis';
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { type Client, connect } from '../../../lib/client/index.ts';
import { type Pair, startGateway, startShiplogPair } from '../deployed/pairs.ts';
import { ms, ratio, table, whole, withRange } from '../markdown.ts';
import { median } from '../statistics.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport } from './row.ts';

/** The ways of one application machine to the cluster. */
interface Machine {
  readonly connections: readonly Redis[];
  readonly client: Client;
}

interface Load {
  readonly name: string;
  readonly change: (redis: Redis, client: Client) => Promise<unknown>;
  /** Returns how many changes the key holds. */
  readonly count: (redis: Redis, client: Client) => Promise<string | number | null | undefined>;
}

interface Figures {
  readonly rate: number;
  /** The calls of the machine that made the fewest, as a part of an equal share. */
  readonly leastShare: number;
  readonly longestMs: number;
}

const CALLER_COUNT = 36;
const MACHINE_COUNTS = [1, 3, 12];
const TAG_MEMBERS = 5_000;
const LIMITER =
  "local n = tonumber(redis.call('GET', KEYS[1]) or '0') redis.call('SET', KEYS[1], n + 1, 'EX', 600) return n";

const newMember = (): string => randomBytes(20).toString('hex');

const LOADS: readonly Load[] = [
  {
    name: "a limiter's script",
    change: (redis) => redis.eval(LIMITER, 1, 'limit'),
    count: (redis) => redis.get('limit'),
  },
  {
    name: 'HINCRBY',
    change: (redis) => redis.hincrby('hash', 'n', 1),
    count: (redis) => redis.hget('hash', 'n'),
  },
  {
    name: 'SADD to a tag',
    change: (redis) => redis.sadd('tag', newMember()),
    count: async (redis) => (await redis.scard('tag')) - TAG_MEMBERS,
  },
  {
    name: '`update`',
    change: (_, client) => client.update('count', (count) => String(Number(count ?? 0) + 1)),
    count: (_, client) => client.get('count'),
  },
];

export const sharedKey: Row = { name: 'shared-key', heading: 'A shared key', run };

async function run(rig: Rig): Promise<RowReport> {
  const pair = await startShiplogPair(rig, 'http');
  const machines: Machine[] = [];
  try {
    while (machines.length < Math.max(...MACHINE_COUNTS)) machines.push(await startMachine(rig, pair));
    const rows = [];
    for (const load of LOADS) rows.push(...(await rowsOf(rig, load, machines)));
    return {
      lines: [
        `${CALLER_COUNT} callers change one key. They are spread evenly over 1, 3 or 12 gateways, which all share the same cores with the primary and the replica.`,
        `The tag is a set that has ${whole(TAG_MEMBERS)} members at the start of each measurement. For \`update\`, separate instances of the JavaScript client take the place of the gateways.`,
        'The column "least share" shows the calls of the gateway that made the fewest, where 1 means an equal share. No change was lost or applied twice.',
        '',
        ...table(['', 'gateways', 'calls/s', '× one gateway', 'least share', 'longest wait'], rows),
        '',
        'The primary runs the commands of all gateways together, so they share an fsync. More gateways send more and smaller requests, and need more of the shared cores.',
      ],
    };
  } finally {
    for (const redis of machines.flatMap(({ connections }) => connections)) redis.disconnect();
  }
}

async function startMachine(rig: Rig, pair: Pair): Promise<Machine> {
  const { hostname, port } = new URL((await startGateway(rig, pair)).target.url);
  const options = { host: hostname, port: Number(port), retryStrategy: () => null, lazyConnect: true };
  return {
    connections: Array.from({ length: CALLER_COUNT }, () => new Redis(options)),
    client: connect(pair.target.url, { token: readFileSync(pair.target.tokenFile!, 'utf8').trim() }),
  };
}

async function rowsOf(rig: Rig, load: Load, machines: readonly Machine[]): Promise<string[][]> {
  const rounds = await rig.rounds(async (_count, onStep) => {
    const round = [];
    for (const count of MACHINE_COUNTS) {
      onStep(`${load.name} on ${count}`);
      round.push(await measure(load, machines.slice(0, count), rig.options.seconds));
    }
    return round;
  });
  return MACHINE_COUNTS.map((count, index) => {
    const all = (figure: keyof Figures): number[] => rounds.map((round) => round[index]![figure]);
    return [
      load.name,
      String(count),
      whole(median(all('rate'))),
      index === 0 ? '' : withRange(rounds.map((round) => round[index]!.rate / round[0]!.rate)),
      index === 0 ? '' : ratio(all('leastShare')),
      ms(median(all('longestMs'))),
    ];
  });
}

/** @throws Error unless the key holds each change once. */
async function measure(load: Load, machines: readonly Machine[], seconds: number): Promise<Figures> {
  const [redis, firstClient] = [machines[0]!.connections[0]!, machines[0]!.client];
  await redis.del('tag');
  await redis.sadd('tag', ...Array.from({ length: TAG_MEMBERS }, newMember));
  const countBefore = Number((await load.count(redis, firstClient)) ?? 0);
  let longestMs = 0;
  const startMs = performance.now();
  const callOn = async (connection: Redis, client: Client): Promise<number> => {
    let calls = 0;
    for (let sentMs = startMs; sentMs - startMs < 1_000 * seconds; calls += 1) {
      await load.change(connection, client);
      longestMs = Math.max(longestMs, performance.now() - sentMs);
      sentMs = performance.now();
    }
    return calls;
  };
  const callCounts = await Promise.all(
    machines.map(async ({ connections, client }) => {
      const used = connections.slice(0, CALLER_COUNT / machines.length);
      return sumOf(await Promise.all(used.map((connection) => callOn(connection, client))));
    }),
  );
  const elapsedS = (performance.now() - startMs) / 1_000;
  const calls = sumOf(callCounts);
  const countAfter = Number(await load.count(redis, firstClient));
  assert.equal(countAfter - countBefore, calls, `${load.name}: a change was lost or applied twice`);
  return {
    rate: calls / elapsedS,
    leastShare: (Math.min(...callCounts) * machines.length) / calls,
    longestMs,
  };
}

function sumOf(counts: readonly number[]): number {
  return counts.reduce((sum, count) => sum + count, 0);
}
