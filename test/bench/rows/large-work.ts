/** How long the other clients of a gateway wait while one client sends work near the limits. */
import { randomBytes, randomUUID } from 'node:crypto';
import { connect } from 'node:net';
import { setTimeout as wait } from 'node:timers/promises';
import { encodeCommand } from '../../redis/wire.ts';
import { type Pair, startGateway, startShiplogPair } from '../deployed/pairs.ts';
import { table, whole } from '../markdown.ts';
import { pauseAfterWrites } from '../rounds.ts';
import { median } from '../statistics.ts';
import { connectTo, timeOf } from './lone-calls.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport } from './row.ts';

interface Work {
  readonly name: string;
  /** The commands are encoded beforehand, so that this process is idle while it measures. */
  readonly input: Buffer;
}

const ATOMIC_KEYS = 15_000;
const SMALLER_KEYS = 2_000;
const JOB_COUNT = 100_000;
const PROBE_PAUSE_MS = 10;
const PONG = '+PONG\r\n';

export const largeWork: Row = { name: 'large-work', heading: 'Beside large work', run };

async function run(rig: Rig): Promise<RowReport> {
  const gateway = await startGateway(rig, await startShiplogPair(rig, 'https'));
  const works = worksOf(rig.options.keys);
  const rounds = await rig.rounds(async (_count, onStep) => {
    const round = [];
    for (const work of works) {
      onStep(work.name);
      round.push(await measure(gateway, work, rig.options.seconds));
    }
    return round;
  });
  const rows = works.map(({ name }, index) => [
    name,
    ...[0, 1, 2].map((column) => `${whole(median(rounds.map((round) => round[index]![column]!)))} ms`),
  ]);
  return {
    lines: [
      'One client sends large work through a gateway to the pair with TLS. Two other clients of that gateway keep sending a SET, and a GET that misses the near cache.',
      '',
      ...table(['work', 'takes', 'slowest GET', 'slowest SET'], rows),
    ],
  };
}

function worksOf(countMax: number): readonly Work[] {
  const textOf = (bytes: number): string => randomBytes(bytes / 2).toString('hex');
  const keys = Array.from({ length: Math.min(ATOMIC_KEYS, countMax) }, (_, index) => `key${index}`);
  const jobs = Array.from({ length: Math.min(JOB_COUNT, countMax) }, () => textOf(200));
  const increments = jobs.map((_, index) => ['incr', `counter${index % 100}`]);
  const setAll = (some: readonly string[]): Work =>
    workOf(`MSET of ${whole(some.length)} values of 1 kB`, [
      ['mset', ...some.flatMap((key) => [key, textOf(1_000)])],
    ]);
  return [
    workOf(`RPUSH of ${whole(jobs.length)} jobs of 200 bytes`, [['rpush', 'jobs', ...jobs]]),
    workOf('LRANGE and DEL of those', [
      ['lrange', 'jobs', '0', '-1'],
      ['del', 'jobs'],
    ]),
    workOf(`MULTI of ${whole(increments.length)} INCRs`, [['multi'], ...increments, ['exec']]),
    setAll(keys.slice(0, SMALLER_KEYS)),
    setAll(keys),
    workOf('MGET of those', [['mget', ...keys]]),
    workOf('DEL of those', [['del', ...keys]]),
    workOf(`SET of ${whole(keys.length)} kB`, [['set', 'large', textOf(1_000 * keys.length)]]),
  ];
}

function workOf(name: string, commands: readonly (readonly string[])[]): Work {
  return { name, input: Buffer.from([...commands, ['ping']].map(encodeCommand).join('')) };
}

/** Returns the times of the work, of the slowest GET, and of the slowest SET. */
async function measure(gateway: Pair, work: Work, seconds: number): Promise<readonly number[]> {
  const [reader, writer] = [connectTo(gateway), connectTo(gateway)];
  let isOver = false;
  const slowestOf = async (call: () => Promise<unknown>): Promise<number> => {
    let slowestMs = 0;
    for (;;) {
      slowestMs = Math.max(slowestMs, await timeOf(call));
      if (isOver) return slowestMs;
      await wait(PROBE_PAUSE_MS);
    }
  };
  const timeWork = async (): Promise<number> => {
    const durationMs = await timeOf(() => send(gateway, work));
    // The nodes apply and archive a write after their answer, which may hold up others too.
    await pauseAfterWrites(seconds);
    isOver = true;
    return durationMs;
  };
  try {
    await Promise.all([reader.ping(), writer.ping()]);
    return await Promise.all([
      timeWork(),
      slowestOf(() => reader.get(randomUUID())),
      slowestOf(() => writer.set('probe', 'value')),
    ]);
  } finally {
    reader.disconnect();
    writer.disconnect();
  }
}

/** Waits for the last reply, and only searches the others for errors. @throws Error if a command has failed. */
async function send({ target }: Pair, { name, input }: Work): Promise<void> {
  const { hostname, port } = new URL(target.url);
  const socket = connect(Number(port), hostname).setEncoding('latin1');
  socket.write(input);
  let latest = '\n';
  for await (const text of socket as AsyncIterable<string>) {
    latest = latest.slice(-PONG.length) + text;
    const error = /\n-(.*)/.exec(latest)?.[1];
    if (error !== undefined) throw new Error(`${name} has failed: ${error}`);
    if (latest.endsWith(PONG)) return;
  }
  throw new Error(`the gateway has closed the connection during ${name}`);
}
