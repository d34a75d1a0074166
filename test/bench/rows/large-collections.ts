/** Point reads and writes of collections of three sizes, through a gateway in front of a deployed pair. */
import type { Redis } from 'ioredis';
import { MIB } from '../../../lib/base/limits.ts';
import { type Pair, startGateway, startShiplogPair } from '../deployed/pairs.ts';
import { ms, table, whole, withRange } from '../markdown.ts';
import { memoryOf } from '../process-figures.ts';
import { median } from '../statistics.ts';
import { connectTo, loggedBytes, repeatFor, timeOf } from './lone-calls.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport } from './row.ts';

const SIZES = [1_000, 50_000, 500_000];
const MEMBER_BYTES = 40;
/** A command that adds more members would rewrite most pages each time. */
const FILL_MEMBERS = 50_000;

interface Figures {
  readonly hgetMs: number;
  readonly zaddMs: number;
  readonly loggedBytes: number;
}

export const largeCollections: Row = { name: 'large-collections', heading: 'Large collections', run };

async function run(rig: Rig): Promise<RowReport> {
  const sizes = SIZES.map((size) => Math.min(size, 5 * rig.options.keys));
  const pair = await startShiplogPair(rig, 'http');
  const gateway = await startGateway(rig, pair);
  const redis = connectTo(gateway);
  try {
    for (const [index, size] of sizes.entries()) await fill(redis, index, size);
    const rounds = await rig.rounds(async (_count, onStep) => {
      const round: Figures[] = [];
      for (const [index, size] of sizes.entries()) {
        onStep(`${size} members`);
        round.push(await measure(redis, pair, { index, size, seconds: rig.options.seconds }));
      }
      return round;
    });
    const { residentBytes, residentBytesPeak } = memoryOf(gateway.pids.at(-1)!);
    return {
      lines: [
        'One ioredis connection reads random fields of a hash, and changes the scores of random members of a sorted set.',
        `Each field name and each member is ${MEMBER_BYTES} bytes long. The times are medians, and "× smallest" compares each time with that of the smallest collection.`,
        'The last column shows how much one ZADD adds to the write-ahead log.',
        '',
        ...sizesTable(sizes, rounds),
        '',
        `At the end of the benchmark, the gateway had ${whole(residentBytes / MIB)} MiB of resident memory.`,
        `Its peak was ${whole(residentBytesPeak / MIB)} MiB, which includes filling the collections with ${whole(Math.min(FILL_MEMBERS, sizes.at(-1)!))} members per command.`,
      ],
    };
  } finally {
    redis.disconnect();
  }
}

function nameOf(number: number): string {
  return `member:${number}:`.padEnd(MEMBER_BYTES, 'x');
}

async function fill(redis: Redis, index: number, size: number): Promise<void> {
  for (let start = 0; start < size; start += FILL_MEMBERS) {
    const numbers = Array.from(
      { length: Math.min(FILL_MEMBERS, size - start) },
      (_, offset) => start + offset,
    );
    await redis.call('hset', [`hash${index}`, ...numbers.flatMap((number) => [nameOf(number), number])]);
    await redis.call('zadd', [`zset${index}`, ...numbers.flatMap((number) => [number, nameOf(number)])]);
  }
}

async function measure(
  redis: Redis,
  pair: Pair,
  { index, size, seconds }: { readonly index: number; readonly size: number; readonly seconds: number },
): Promise<Figures> {
  const anyNumber = (): number => Math.floor(Math.random() * size);
  const timesOf = (call: () => Promise<unknown>): Promise<number[]> => repeatFor(seconds, () => timeOf(call));
  const hgetsMs = await timesOf(async () => {
    const number = anyNumber();
    const value = await redis.hget(`hash${index}`, nameOf(number));
    if (value !== String(number)) throw new Error(`the field of ${number} holds ${value}`);
  });
  const bytesBefore = await loggedBytes(pair);
  const zaddsMs = await timesOf(() => redis.zadd(`zset${index}`, Math.random(), nameOf(anyNumber())));
  const bytesPerZadd = ((await loggedBytes(pair)) - bytesBefore) / zaddsMs.length;
  return { hgetMs: median(hgetsMs), zaddMs: median(zaddsMs), loggedBytes: bytesPerZadd };
}

function sizesTable(sizes: readonly number[], rounds: readonly (readonly Figures[])[]): readonly string[] {
  const rows = sizes.map((size, index) => {
    const medianOf = (figure: keyof Figures): number => median(rounds.map((round) => round[index]![figure]));
    const ratioOf = (figure: keyof Figures): string =>
      index === 0 ? '' : withRange(rounds.map((round) => round[index]![figure] / round[0]![figure]));
    const logged = `${(medianOf('loggedBytes') / 1_000).toFixed(1)} kB`;
    return [
      whole(size),
      ms(medianOf('hgetMs')),
      ratioOf('hgetMs'),
      ms(medianOf('zaddMs')),
      ratioOf('zaddMs'),
      logged,
    ];
  });
  return table(['members', 'HGET', '× smallest', 'ZADD', '× smallest', 'logged per ZADD'], rows);
}
