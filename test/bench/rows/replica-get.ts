/**
 * GET on a replica that applies a constant rate of writes, against the same replica at rest. The replica has
 * a core of its own. The other one belongs to whoever reads: the writes were made before, and arrive over a
 * link that lets so many pass.
 */
import { join } from 'node:path';
import { freePort } from '../../support/free-port.ts';
import { GENERATOR_CORE } from '../bench-process.ts';
import { fill, generateLoad } from '../generated-load.ts';
import { type LoadFigures, runLoad } from '../load.ts';
import { ms, table, whole } from '../markdown.ts';
import { median } from '../statistics.ts';
import { durableLsn, visibleLsn } from './node-status.ts';
import { cpuSeconds } from '../process-figures.ts';
import { type Rig, type RunningNode, until } from './rig.ts';
import { type Row, type RowReport, type RowsOptions, ratioFinding } from './row.ts';

/** As many clients as make frames of a few writes each, as 5,000 writes/s do. */
const WRITERS = 8;
/** What there is to apply, as a multiple of the time for which the replica is read. */
const BACKLOG = 1.5;
/** Of the writes that were asked for. */
const APPLIED_SHARE_MIN = 0.9;
const POLL_MS = 20;

export interface ReplicaGet {
  readonly load: LoadFigures;
  /** Of the replica's core. */
  readonly cpuShare: number;
  /** What the replica showed meanwhile. */
  readonly appliedPerS: number;
}

export interface ReplicaGetRound {
  readonly idle: ReplicaGet;
  readonly applying: ReplicaGet;
}

export const replicaGet: Row = {
  name: 'replica-get',
  run: async (rig) => renderReplicaGet(await measureReplicaGet(rig), rig.options),
};

export async function measureReplicaGet(rig: Rig): Promise<readonly ReplicaGetRound[]> {
  const { keys, valueBytes, seconds, writesPerS, acceptsAnyRate = false } = rig.options;
  const linkPort = await freePort();
  const linkUrl = `http://127.0.0.1:${linkPort}`;
  const primary = await rig.serve({
    dataDirectory: rig.newPath('primary'),
    core: GENERATOR_CORE,
    flags: ['--advertise', linkUrl],
  });
  await fill(primary.url, rig.options);
  const link = [join(import.meta.dirname, 'slow-link.ts'), linkPort, new URL(primary.url).port, writesPerS];
  const slowLink = rig.start([process.execPath, ...link.map(String)], GENERATOR_CORE);
  await slowLink.readyUrl();
  const replica = await rig.serve({ dataDirectory: rig.newPath('replica'), flags: ['--follow', linkUrl] });
  return await rig.rounds(async (_count, onStep) => {
    await untilCaughtUp(primary, replica);
    onStep('get on a replica at rest');
    const idle = await readFrom(replica, rig.options);
    onStep(`get on it, with ${writesPerS} writes/s`);
    const plan = {
      connections: WRITERS,
      pipeline: 1,
      requestsMax: Math.ceil(writesPerS * seconds * BACKLOG),
    };
    process.kill(slowLink.pid, 'SIGUSR2');
    await generateLoad({ url: primary.url, protocol: 'http', what: 'set', keys, valueBytes, plan });
    process.kill(slowLink.pid, 'SIGUSR2');
    const applying = await readFrom(replica, rig.options);
    const hasBacklog = (await visibleLsn(replica.url)) < (await durableLsn(primary.url));
    if (!acceptsAnyRate) assertKeptApplying(applying.appliedPerS, writesPerS, hasBacklog);
    return { idle, applying };
  });
}

/** @throws Error unless the replica applied writes at the wanted rate for as long as it was read. */
export function assertKeptApplying(appliedPerS: number, wantedPerS: number, hasBacklog: boolean): void {
  const rate = `${appliedPerS.toFixed(0)} writes/s`;
  if (appliedPerS < APPLIED_SHARE_MIN * wantedPerS) {
    throw new Error(`the replica applied ${rate}, not ${wantedPerS}`);
  }
  if (!hasBacklog) throw new Error(`the replica had applied all before the last read, ${rate}`);
}

async function untilCaughtUp(primary: RunningNode, replica: RunningNode): Promise<void> {
  const lsn = await durableLsn(primary.url);
  await until(
    async () => (await visibleLsn(replica.url)) >= lsn,
    POLL_MS,
    `the replica does not show LSN ${lsn}`,
  );
}

async function readFrom(
  { url, process }: RunningNode,
  { generator, connections, keys, valueBytes, seconds }: RowsOptions,
): Promise<ReplicaGet> {
  const [lsnBefore, cpuBefore, startMs] = [await visibleLsn(url), cpuSeconds(process.pid), performance.now()];
  const load = await runLoad(generator, { url, method: 'get', connections, keys, valueBytes, seconds });
  const elapsedS = (performance.now() - startMs) / 1_000;
  return {
    load,
    cpuShare: (cpuSeconds(process.pid) - cpuBefore) / seconds,
    appliedPerS: ((await visibleLsn(url)) - lsnBefore) / elapsedS,
  };
}

export function renderReplicaGet(
  rounds: readonly ReplicaGetRound[],
  { generator, connections, keys, writesPerS }: RowsOptions,
): RowReport {
  const of = (figure: (round: ReplicaGetRound) => number): number => median(rounds.map(figure));
  const rows = (['idle', 'applying'] as const).map((name) => [
    name === 'idle' ? 'at rest' : 'applying',
    whole(of((round) => round[name].load.requestsPerS)),
    ms(of((round) => round[name].load.p50Ms)),
    ms(of((round) => round[name].load.p99Ms)),
    whole(of((round) => round[name].appliedPerS)),
    `${Math.round(100 * of((round) => round[name].cpuShare))} %`,
  ]);
  const method = [
    `${generator}, ${connections} connections, ${whole(keys)} keys. The replica has core 0 to itself, ` +
      'what reads has core 1: the writes were made before, in frames of a few each, ' +
      `and arrive over a link that lets some ${whole(writesPerS)} pass in a second.`,
    'Where the replica did not use all of its core, it is the other core that was measured.',
  ];
  const ratios = rounds.map(({ idle, applying }) => applying.load.requestsPerS / idle.load.requestsPerS);
  return {
    findings: [
      ratioFinding(`GET on a replica that applies ${whole(writesPerS)} writes/s`, ratios, '× at rest', {
        atLeast: 0.8,
        aim: 0.9,
      }),
    ],
    text: [
      ...method,
      '',
      ...table(['', 'requests/s', 'p50', 'p99', 'applied/s', "replica's core"], rows),
    ].join('\n'),
  };
}
