/**
 * A session store's load, beside the peer: new random keys without a pause, into a table that keeps growing.
 */
import { spawnSync } from 'node:child_process';
import { setTimeout as wait } from 'node:timers/promises';
import { freePort } from '../../support/free-port.ts';
import { type BenchProcess, GENERATOR_CORE, SERVER_CORE } from '../bench-process.ts';
import { table, whole, withRange } from '../markdown.ts';
import { PEER, PEER_READY, STORES, type StoreName, peerCommand, storeLabel } from '../peer.ts';
import { diskBytesWritten, memoryOf } from '../process-figures.ts';
import { restAfterWrites } from '../rounds.ts';
import { median } from '../statistics.ts';
import { statusOf } from './node-status.ts';
import { type Rig, until } from './rig.ts';
import { type Finding, type Row, type RowReport, type RowsOptions, atMost, ratioFinding } from './row.ts';
import {
  DAY_S,
  type SessionLoad,
  type SustainedFigures,
  type WriterFigures,
  conditionsOf,
  durationOf,
  eachRun,
  groupsOf,
  loadsTable,
  longestWaitFinding,
  meanRate,
  writeSessions,
} from './sustained-load.ts';

const DURATION_S = 90;
const POLL_MS = 100;
const MIB = 1024 * 1024;
const IN_STEP = ['--ack-default', 'step'];

export interface StoreFigures extends SustainedFigures<{
  readonly memoryBytes: number;
  readonly diskBytes: number;
}> {
  readonly diskBytesPerWrite: number;
  readonly memoryBytesPeak: number;
}

interface ReplicatedFigures extends WriterFigures {
  readonly writesPerSWanted: number;
  /** How often the replica's status was read during the load, and how often it was out of step. */
  readonly polls: number;
  readonly pollsOutOfStep: number;
}

export interface SessionsRun extends Readonly<Record<StoreName, StoreFigures>> {
  readonly replicated: ReplicatedFigures | undefined;
}

export const sessions: Row = {
  name: 'sessions',
  run: async (rig) => renderSessions(await measureSessions(rig), rig.options),
};

export function measureSessions(rig: Rig): Promise<readonly SessionsRun[]> {
  const load = { durationS: durationOf(rig.options, DURATION_S), ttlS: DAY_S };
  return eachRun(rig.options, async (onStep) => {
    onStep(`sessions on Shiplog for ${load.durationS} s`);
    const dataDirectory = rig.newPath('sessions');
    const node = await rig.serve({ dataDirectory });
    const shiplog = await measureStore(rig, node.process, dataDirectory, {
      ...load,
      url: node.url,
      store: 'shiplog',
    });

    // The peer keeps all keys in memory, so it gets no more of them than Shiplog took.
    onStep(`sessions on ${PEER.name}, up to ${whole(shiplog.written)}`);
    const [directory, port] = [rig.newPath('peer'), await freePort()];
    const server = rig.start(peerCommand(directory, port), SERVER_CORE);
    await server.said(PEER_READY);
    const peer = await measureStore(rig, server, directory, {
      ...load,
      url: `http://127.0.0.1:${port}`,
      store: 'peer',
      writesMax: shiplog.written,
    });

    if (rig.options.sustained?.hasReplica !== true) return { shiplog, peer, replicated: undefined };
    onStep('sessions with a replica, at half the rate');
    return {
      shiplog,
      peer,
      replicated: await measureReplicated(rig, load.durationS, shiplog.writesPerS / 2),
    };
  });
}

/** Loads a running server, then stops it and removes its directory. */
export async function measureStore(
  rig: Rig,
  server: BenchProcess,
  directory: string,
  load: Omit<SessionLoad, 'connections'>,
): Promise<StoreFigures> {
  const bytesBefore = diskBytesWritten(server.pid);
  const figures = await writeSessions(rig, load, () => ({
    memoryBytes: memoryOf(server.pid).residentBytes,
    diskBytes: directoryBytes(directory),
  }));
  await restAfterWrites(load.durationS);
  const diskBytesPerWrite = (diskBytesWritten(server.pid) - bytesBefore) / figures.written;
  const memoryBytesPeak = memoryOf(server.pid).residentBytesPeak;
  await rig.stop({ process: server });
  rig.remove(directory);
  return { ...figures, diskBytesPerWrite, memoryBytesPeak };
}

/** Ignores the exit code of `du`, which is 1 if the server removes a file meanwhile. */
function directoryBytes(directory: string): number {
  return 1_024 * Number.parseInt(spawnSync('du', ['-sk', directory], { encoding: 'utf8' }).stdout, 10);
}

async function measureReplicated(
  rig: Rig,
  durationS: number,
  writesPerS: number,
): Promise<ReplicatedFigures> {
  const directories = [rig.newPath('primary'), rig.newPath('replica')] as const;
  const primary = await rig.serve({ dataDirectory: directories[0], flags: IN_STEP });
  const replica = await rig.serve({
    dataDirectory: directories[1],
    core: GENERATOR_CORE,
    flags: [...IN_STEP, '--follow', primary.url],
  });
  const isInStep = async (): Promise<boolean> => (await statusOf(replica.url)).inStep === true;
  await until(isInStep, POLL_MS, 'the replica is not in step');

  const loadEnded = new AbortController();
  const poll = async (): Promise<readonly boolean[]> => {
    const results: boolean[] = [];
    while (!loadEnded.signal.aborted) {
      results.push(await isInStep());
      await wait(POLL_MS);
    }
    return results;
  };
  const load = { url: primary.url, store: 'shiplog', durationS, ttlS: DAY_S, writesPerS } as const;
  const [figures, polls] = await Promise.all([
    writeSessions(rig, load, () => ({})).finally(() => loadEnded.abort()),
    poll(),
  ]);
  await rig.stopAll();
  for (const directory of directories) rig.remove(directory);
  return {
    ...figures,
    writesPerSWanted: writesPerS,
    polls: polls.length,
    pollsOutOfStep: polls.filter((result) => !result).length,
  };
}

export function renderSessions(runs: readonly SessionsRun[], options: RowsOptions): RowReport {
  const replicated = runs.flatMap((run) => run.replicated ?? []);
  const rateOf = (store: StoreName): string =>
    whole(100 * Math.round(median(runs.map((run) => run[store].writesPerS)) / 100));
  const loads = STORES.map((store) => [storeLabel(store), runs.map((run) => run[store])] as const);
  const costs = loads.map(([name, figures]) => [
    name,
    whole(median(figures.map((each) => each.diskBytesPerWrite))),
    `${whole(median(figures.map((each) => each.memoryBytesPeak)) / MIB)} MiB`,
  ]);
  const text = [
    `Every key is new. ${PEER.name} has \`appendfsync always\` and gets as many writes as Shiplog took, as \`SET\` with \`EX\`, from the same generator.`,
    'The server has one core and the generator another.' +
      (replicated.length > 0
        ? ' The replica shares the generator\'s core; both nodes have `ackDefault: "step"`.'
        : ''),
    '',
    ...loadsTable(
      replicated.length > 0 ? [...loads, ['Shiplog with a replica, at half the rate', replicated]] : loads,
    ),
    '',
    ...table(['', 'bytes written to disk per write', 'peak of resident memory'], costs),
  ];
  return {
    findings: [...findingsOf(runs), ...(replicated.length > 0 ? [replicaFinding(replicated)] : [])],
    conditions: conditionsOf(options, DURATION_S),
    text: text.join('\n'),
    summary:
      `Storing new sessions of 300 bytes for ${durationOf(options, DURATION_S)} s without a pause, a single node takes ` +
      `${rateOf('shiplog')} writes/s, and ${PEER.name} ${rateOf('peer')}.\n` +
      '[Benchmarks](docs/benchmarks.md) has the hardware, the method and more figures.',
  };
}

function findingsOf(runs: readonly SessionsRun[]): readonly Finding[] {
  const shiplog = runs.map((run) => run.shiplog);
  const ratios = runs.map((run) => run.shiplog.writesPerS / run.peer.writesPerS);
  const trends = shiplog.map(({ samples }) => {
    const fifths = groupsOf(samples, 5);
    return meanRate(fifths.at(-1)!) / meanRate(fifths[0]!);
  });
  const bytes = shiplog.map((figures) => figures.diskBytesPerWrite);
  return [
    ratioFinding('sustained writes of new keys', ratios, `× ${PEER.name}`, { atLeast: 0.6, aim: 1 }),
    {
      what: 'rate in the last fifth',
      measured: `${withRange(trends)} × the first`,
      atLeast: null,
      aim: null,
    },
    longestWaitFinding('the longest wait', shiplog),
    {
      what: 'written to disk per write',
      measured: `${whole(median(bytes))} bytes`,
      atLeast: atMost(bytes, 4_000, 'bytes'),
      aim: atMost(bytes, 2_000, 'bytes'),
    },
  ];
}

/** A replica that stays in step only by slowing the primary down has not kept up. */
function replicaFinding(runs: readonly ReplicatedFigures[]): Finding {
  const polls = runs.reduce((sum, run) => sum + run.polls, 0);
  const outOfStep = runs.reduce((sum, run) => sum + run.pollsOutOfStep, 0);
  const keptShare = Math.min(...runs.map((run) => run.writesPerS / run.writesPerSWanted));
  return {
    what: 'a replica at half that rate',
    measured:
      `${outOfStep === 0 ? 'in step at all' : `out of step at ${whole(outOfStep)} of`} ${whole(polls)} polls; ` +
      `${Math.round(100 * keptShare)} % of the rate was kept`,
    atLeast: { text: 'always in step, 95 % of the rate', isReached: outOfStep === 0 && keptShare >= 0.95 },
    aim: null,
  };
}
