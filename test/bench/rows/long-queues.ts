/** A push, a pop and a scheduler's look, at a short queue and at a long one, and the bytes that a job costs. */
import { randomBytes } from 'node:crypto';
import { globSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Redis } from 'ioredis';
import { type Pair, startGateway, startShiplogPair } from '../deployed/pairs.ts';
import { ms, table, whole, withRange } from '../markdown.ts';
import { median } from '../statistics.ts';
import { connectTo, loggedBytes, metricOf, repeatFor, timeOf } from './lone-calls.ts';
import { type Rig, until } from './rig.ts';
import type { Row, RowReport } from './row.ts';

const SIZES = [1_000, 1_000_000];
const FILL_JOBS = 20_000;
/** Each ZADD of many ids rewrites most pages of its sorted set, so there are only a few. */
const FILL_IDS = 250_000;
const JOB_BYTES = 200;
const STEPS = ['push', 'pop', 'look'] as const;

type Times = Readonly<Record<(typeof STEPS)[number], number>>;

interface Cost {
  readonly logBytes: number;
  readonly archiveBytes: number;
}

export const longQueues: Row = { name: 'long-queues', heading: 'Long queues', run };

async function run(rig: Rig): Promise<RowReport> {
  const { keys, seconds } = rig.options;
  const sizes = SIZES.map((size) => Math.min(size, 50 * keys));
  const pair = await startShiplogPair(rig, 'http');
  const redis = connectTo(await startGateway(rig, pair));
  try {
    for (const size of sizes) await fill(redis, size);
    const costs = [];
    for (const size of sizes) costs.push(await measureCost(redis, pair, size, seconds));
    const rounds = await rig.rounds(async (_count, onStep) => {
      const round = [];
      for (const size of sizes) {
        onStep(`${size} jobs`);
        round.push(await measureTimes(redis, size, seconds));
      }
      return round;
    });
    return {
      lines: [
        `One ioredis connection pushes a job of ${JOB_BYTES} bytes with LPUSH, and takes the oldest with BRPOP.`,
        'It then asks a sorted set with as many job ids for the next that is due, as a scheduler does. The times are medians.',
        'The last columns show what one push and one pop add to the write-ahead log and to the compressed archive.',
        '',
        ...sizesTable(sizes, rounds, costs),
      ],
    };
  } finally {
    redis.disconnect();
  }
}

/** Jobs share their shape, and differ in an id, a time and their arguments. */
function newJob(): string {
  const id = randomBytes(12).toString('hex');
  const job = { class: 'MailWorker', queue: 'default', retry: true, id, createdAt: Date.now(), args: [''] };
  const argument = randomBytes(JOB_BYTES).toString('hex');
  return JSON.stringify({ ...job, args: [argument.slice(0, JOB_BYTES - JSON.stringify(job).length)] });
}

async function fill(redis: Redis, size: number): Promise<void> {
  for (let start = 0; start < size; start += FILL_JOBS) {
    const jobs = Array.from({ length: Math.min(FILL_JOBS, size - start) }, newJob);
    await redis.call('lpush', [`queue${size}`, ...jobs]);
  }
  for (let start = 0; start < size; start += FILL_IDS) {
    const numbers = Array.from({ length: Math.min(FILL_IDS, size - start) }, (_, offset) => start + offset);
    await redis.call('zadd', [`schedule${size}`, ...numbers.flatMap((number) => [number, `job${number}`])]);
  }
}

async function measureTimes(redis: Redis, size: number, seconds: number): Promise<Times> {
  const times = await repeatFor(seconds, async () => ({
    push: await timeOf(() => redis.lpush(`queue${size}`, newJob())),
    pop: await timeOf(() => redis.brpop(`queue${size}`, 1)),
    look: await timeOf(async () => {
      const [due] = await redis.zrangebyscore(`schedule${size}`, '-inf', Date.now(), 'LIMIT', 0, 1);
      if (due !== 'job0') throw new Error(`the next job that is due is ${due}, expected job0`);
    }),
  }));
  const medianOf = (step: keyof Times): number => median(times.map((each) => each[step]));
  return { push: medianOf('push'), pop: medianOf('pop'), look: medianOf('look') };
}

async function measureCost(redis: Redis, pair: Pair, size: number, seconds: number): Promise<Cost> {
  const before = await storedBytes(pair);
  const { length } = await repeatFor(seconds, async () => {
    await redis.lpush(`queue${size}`, newJob());
    await redis.brpop(`queue${size}`, 1);
  });
  const after = await storedBytes(pair);
  return {
    logBytes: (after.logBytes - before.logBytes) / length,
    archiveBytes: (after.archiveBytes - before.archiveBytes) / length,
  };
}

/** Waits until the archive has all writes. Its snapshots don't count. */
async function storedBytes(pair: Pair): Promise<Cost> {
  const isArchived = async (): Promise<boolean> =>
    (await metricOf(pair, 'shiplog_archive_age_seconds')) === 0;
  await until(isArchived, 100, 'the archive is behind', 300_000);
  const objects = globSync(`${dirname(pair.target.caFile!)}/archive/*/log/*/*`);
  const archiveBytes = objects.reduce((sum, path) => sum + statSync(path).size, 0);
  return { logBytes: await loggedBytes(pair), archiveBytes };
}

function sizesTable(
  sizes: readonly number[],
  rounds: readonly (readonly Times[])[],
  costs: readonly Cost[],
): readonly string[] {
  const rows = sizes.map((size, index) => [
    whole(size),
    ...STEPS.flatMap((step) => [
      ms(median(rounds.map((round) => round[index]![step]))),
      index === 0 ? '' : withRange(rounds.map((round) => round[index]![step] / round[0]![step])),
    ]),
    `${whole(costs[index]!.logBytes)} B`,
    `${whole(costs[index]!.archiveBytes)} B`,
  ]);
  return table(['jobs', ...STEPS.flatMap((step) => [step, '× short']), 'log', 'archive'], rows);
}
