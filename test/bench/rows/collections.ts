/** Hashes beside strings, and one busy sorted set, through gateways in front of a deployed pair. */
import { Redis } from 'ioredis';
import assert from 'node:assert/strict';
import { KEYS_MAX } from '../deployed/measure.ts';
import { startGateway, startShiplogPair } from '../deployed/pairs.ts';
import { ms, table, whole, withRange } from '../markdown.ts';
import { type CommandFigures, RANDOM_NUMBER, benchmarkCommand } from '../peer-benchmark.ts';
import { PEER } from '../peer.ts';
import { pauseAfterWrites } from '../rounds.ts';
import { median } from '../statistics.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport } from './row.ts';

const FIELD_COUNT = 10;
/** The values are random, because a gateway may skip a write that changes nothing. */
const FIELDS = Array.from({ length: FIELD_COUNT }, (_, index) => [
  `field${index}`,
  `vvvvvvvvvvvv${RANDOM_NUMBER}`,
]).flat();
const STRING = FIELDS.join('');

const ARGUMENTS = {
  GET: [`text:${RANDOM_NUMBER}`],
  HGETALL: [`hash:${RANDOM_NUMBER}`],
  SET: [`text:${RANDOM_NUMBER}`, STRING],
  HSET: [`hash:${RANDOM_NUMBER}`, ...FIELDS],
};
type Command = keyof typeof ARGUMENTS;
type Round = ReadonlyMap<Command, CommandFigures>;
const COMMANDS = Object.keys(ARGUMENTS) as readonly Command[];
const COMPARED_WITH: Partial<Record<Command, Command>> = { HGETALL: 'GET', HSET: 'SET' };

/** The benchmark program takes a number of requests. It follows from these rough rates of one connection. */
const READS_PER_S = 250;
const WRITES_PER_S = 125;

const SORTED_SET = 'scores';
const MEMBERS = Array.from({ length: 1_000 }, (_, index) => `member:${index}`);

export const collections: Row = { name: 'collections', heading: 'Collections', run };

async function run(rig: Rig): Promise<RowReport> {
  const { connections, seconds } = rig.options;
  const keys = Math.min(rig.options.keys, KEYS_MAX);
  const pair = await startShiplogPair(rig, 'http');
  const gateways = await Promise.all([startGateway(rig, pair), startGateway(rig, pair)]);
  const urls = gateways.map(({ target }) => target.url);
  const clients = Array.from({ length: connections }, (_, index) => connect(urls[index % urls.length]!));
  try {
    await fillSessions(clients, keys);
    const rounds = await measureSessions(rig, urls[0]!, keys);
    const zaddRates = await rig.rounds((_count, onStep) => {
      onStep('ZADD');
      return zaddRate(clients, seconds);
    });
    return {
      lines: [
        `${PEER.name}'s benchmark tool reads and writes ${whole(keys)} sessions of ${STRING.length} bytes through the Redis gateway, over ${connections} connections.`,
        `Each session is stored once as a string, and once as a hash of ${FIELD_COUNT} fields. Each \`HSET\` changes all fields of a hash.`,
        'The column "× string" compares `HGETALL` with `GET`, and `HSET` with `SET`.',
        '',
        ...sessionsTable(rounds),
        '',
        `\`ZADD INCR\` on a single sorted set of ${whole(MEMBERS.length)} members makes ${whole(median(zaddRates))} calls/s. The calls come from ${connections} ioredis connections, spread over two gateways.`,
        'No increment was lost.',
      ],
    };
  } finally {
    for (const client of clients) client.disconnect();
  }
}

/** The client does not reconnect, so it never sends a command twice. */
function connect(url: string): Redis {
  const { hostname, port } = new URL(url);
  return new Redis({ host: hostname, port: Number(port), retryStrategy: () => null });
}

async function fillSessions(clients: readonly Redis[], keys: number): Promise<void> {
  const fill = async (client: Redis, first: number): Promise<void> => {
    for (let index = first; index < keys; index += clients.length) {
      const digits = String(index).padStart(RANDOM_NUMBER.length, '0');
      await Promise.all([client.set(`text:${digits}`, STRING), client.hset(`hash:${digits}`, ...FIELDS)]);
    }
  };
  await Promise.all(clients.map(fill));
}

function measureSessions(rig: Rig, url: string, keys: number): Promise<readonly Round[]> {
  const { connections, seconds } = rig.options;
  return rig.rounds(async (count, onStep) => {
    const round = new Map<Command, CommandFigures>();
    for (const name of count % 2 === 0 ? COMMANDS.toReversed() : COMMANDS) {
      onStep(name);
      const isWrite = name === 'SET' || name === 'HSET';
      const requests = seconds * connections * (isWrite ? WRITES_PER_S : READS_PER_S);
      const command = [name, ...ARGUMENTS[name]];
      round.set(name, await benchmarkCommand({ url, command, connections, requests, keys }));
      if (isWrite) await pauseAfterWrites(seconds);
    }
    return round;
  });
}

/** @throws Error unless each member's score equals the number of its increments. */
async function zaddRate(clients: readonly Redis[], seconds: number): Promise<number> {
  await clients[0]!.zadd(SORTED_SET, ...MEMBERS.flatMap((member) => [0, member]));
  const expected = MEMBERS.map(() => 0);
  let calls = 0;
  const startMs = performance.now();
  const increment = async (client: Redis): Promise<void> => {
    do {
      const index = calls % MEMBERS.length;
      calls += 1;
      expected[index]! += 1;
      await client.zadd(SORTED_SET, 'INCR', 1, MEMBERS[index]!);
    } while (performance.now() - startMs < 1_000 * seconds);
  };
  await Promise.all(clients.map(increment));
  const elapsedS = (performance.now() - startMs) / 1_000;
  const scores = await clients[0]!.zmscore(SORTED_SET, ...MEMBERS);
  assert.deepEqual(scores, expected.map(String), 'a ZADD was lost or applied twice');
  return calls / elapsedS;
}

function sessionsTable(rounds: readonly Round[]): readonly string[] {
  const rows = COMMANDS.map((name) => {
    const medianOf = (figure: keyof CommandFigures): number =>
      median(rounds.map((round) => round.get(name)![figure]));
    const base = COMPARED_WITH[name];
    const ratio = base && withRange(rounds.map((round) => round.get(name)!.rate / round.get(base)!.rate));
    return [name, whole(medianOf('rate')), ratio ?? '', ms(medianOf('p50Ms')), ms(medianOf('p99Ms'))];
  });
  return table(['', 'requests/s', '× string', 'p50', 'p99'], rows);
}
