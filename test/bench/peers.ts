/**
 * Measures GET and SET on Shiplog and on the peer. With `appendfsync always` the peer gives the same
 * guarantee: it syncs its log before it replies. One generator loads both, because a ratio from two
 * generators would also compare the generators. Both servers run throughout and take turns; the peer goes
 * first in every other round.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { freePort } from '../support/free-port.ts';
import { serveCommand } from './bench.ts';
import { BenchProcess, CAN_PIN, SERVER_CORE } from './bench-process.ts';
import { type GeneratedFigures, type GeneratedLoad, generateLoad } from './generated-load.ts';
import { type LogCounters, countersBetween, readLogCounters } from './log-counters.ts';
import { type Machine, assertRealDisk, describeMachine } from './machine.ts';
import { type Row, ms, ratio, table, whole, withRange } from './markdown.ts';
import { PEER, PEER_READY, STORES, type StoreName, peerCommand, storeLabel } from './peer.ts';
import { cpuSeconds } from './process-figures.ts';
import { eachRound, restAfterWrites } from './rounds.ts';
import { median } from './statistics.ts';

export interface PeersOptions {
  readonly runs: number;
  readonly warmUp: boolean;
  readonly seconds: number;
  readonly connections: number;
  readonly keys: number;
  readonly valueBytes: number;
  readonly directory: string;
  readonly onStep: (step: string) => void;
}

export interface ServedLoad extends GeneratedFigures {
  /** The server's processor time, including the work that it does in the pause after the load. */
  readonly cpuUsPerCall: number;
}

interface Server {
  readonly url: string;
  readonly pid: number;
}

export interface PeersRound {
  readonly get: Readonly<Record<StoreName, ServedLoad>>;
  readonly set: Readonly<Record<StoreName, ServedLoad>>;
  /** Shiplog's log during its `set`. */
  readonly log: LogCounters;
}

export interface PeersResult {
  readonly options: PeersOptions;
  readonly machine: Machine;
  readonly rounds: readonly PeersRound[];
  readonly loadAverageAtEnd: number;
}

export async function runPeers(options: PeersOptions): Promise<PeersResult> {
  assertRealDisk(options.directory);
  const machine = describeMachine(options.directory);
  const directory = mkdtempSync(join(options.directory, 'peers-'));
  const processes: BenchProcess[] = [];
  const start = (command: readonly string[]): BenchProcess => {
    const child = new BenchProcess(command, SERVER_CORE);
    processes.push(child);
    return child;
  };
  try {
    options.onStep('starting the servers');
    const port = await freePort();
    const peer = start(peerCommand(join(directory, 'peer'), port));
    await peer.said(PEER_READY);
    const shiplog = start(await serveCommand(join(directory, 'shiplog')));
    const servers = {
      shiplog: { url: await shiplog.readyUrl(), pid: shiplog.pid },
      peer: { url: `http://127.0.0.1:${port}`, pid: peer.pid },
    };
    for (const store of STORES) {
      options.onStep(`writing ${options.keys} keys to ${store}`);
      await generateLoad(loadOn(servers, store, 'fill', options));
    }
    const rounds = await eachRound(options, (count, onStep) =>
      runRound(servers, count % 2 === 0 ? STORES.toReversed() : STORES, { ...options, onStep }),
    );
    return { options, machine, rounds, loadAverageAtEnd: loadavg()[0]! };
  } finally {
    await Promise.all(processes.map((each) => each.stop()));
    rmSync(directory, { recursive: true, force: true });
  }
}

async function runRound(
  servers: Readonly<Record<StoreName, Server>>,
  order: readonly StoreName[],
  options: PeersOptions,
): Promise<PeersRound> {
  let log: LogCounters | undefined;
  const load = async (what: 'get' | 'set', store: StoreName): Promise<ServedLoad> => {
    options.onStep(`${what} on ${store}`);
    const before = store === 'shiplog' ? await readLogCounters(servers.shiplog.url) : undefined;
    const cpuBefore = cpuSeconds(servers[store].pid);
    const figures = await generateLoad(loadOn(servers, store, what, options));
    if (before !== undefined && what === 'set') {
      log = countersBetween(before, await readLogCounters(servers.shiplog.url));
    }
    if (what === 'set') await restAfterWrites(options.seconds);
    const cpuUs = 1e6 * (cpuSeconds(servers[store].pid) - cpuBefore);
    return { ...figures, cpuUsPerCall: cpuUs / figures.load.answered };
  };
  const both = async (what: 'get' | 'set'): Promise<Record<StoreName, ServedLoad>> => {
    const figures: Partial<Record<StoreName, ServedLoad>> = {};
    for (const store of order) figures[store] = await load(what, store);
    return figures as Record<StoreName, ServedLoad>;
  };
  return { get: await both('get'), set: await both('set'), log: log! };
}

function loadOn(
  servers: Readonly<Record<StoreName, Server>>,
  store: StoreName,
  what: GeneratedLoad['what'],
  { connections, seconds, keys, valueBytes }: PeersOptions,
): GeneratedLoad {
  const plan = { connections, pipeline: 1, ...(what !== 'fill' && { durationMs: seconds * 1_000 }) };
  return {
    url: servers[store].url,
    protocol: store === 'peer' ? 'resp' : 'http',
    what,
    keys,
    valueBytes,
    plan,
  };
}

export function renderPeers({ options, machine, rounds, loadAverageAtEnd }: PeersResult): string {
  const { runs, seconds, connections, keys, valueBytes } = options;
  const pinning = CAN_PIN
    ? 'the server on one core, the generator on another'
    : 'nothing pinned to a core (no taskset, or one core)';
  const log = (figure: (round: PeersRound) => number): number => median(rounds.map(figure));
  return [
    `Machine: ${machine.description}, ${loadAverageAtEnd.toFixed(1)} at the end.`,
    `Commit: ${machine.commit}. ${storeLabel('peer')}, \`appendonly yes\`, \`appendfsync always\`, ` +
      'no snapshots.',
    `Method: medians of ${runs} interleaved rounds of ${seconds} s per load; ` +
      `the generator of \`shiplog bench\` for both (for ${PEER.name} it speaks RESP), keep-alive, ` +
      `no pipelining, ${pinning}; ${whole(keys)} keys at random, values of ${valueBytes} bytes. ` +
      'Ratios are medians of the ratios within a round, in brackets the lowest and the highest of them. ' +
      `Where the generator's core is near 100 %, the server is faster than the figure.`,
    '',
    ...peersTable(
      'GET',
      connections,
      rounds.map(({ get }) => get),
    ),
    '',
    ...peersTable(
      'SET',
      connections,
      rounds.map(({ set }) => set),
    ),
    '',
    "Shiplog's log during these SETs:",
    '',
    ...table(
      ['syncs', 'batches', 'operations per batch', 'operations per sync', 'mean write + sync'],
      [
        [
          whole(log((round) => round.log.syncs)),
          whole(log((round) => round.log.batches)),
          log((round) => round.log.operations / round.log.batches).toFixed(1),
          log((round) => round.log.operations / round.log.syncs).toFixed(1),
          ms(log((round) => (1_000 * round.log.syncSeconds) / round.log.syncs)),
        ],
      ],
    ),
  ].join('\n');
}

function peersTable(
  title: string,
  connections: number,
  rounds: readonly PeersRound['get'][],
): readonly string[] {
  const rows = STORES.map((store): Row => {
    const figure = (read: (figures: ServedLoad) => number): number =>
      median(rounds.map((round) => read(round[store])));
    const latencyOf = ({ load }: GeneratedFigures): NonNullable<typeof load.all.latencyMs> =>
      load.all.latencyMs!;
    return [
      storeLabel(store),
      whole(figure(({ load }) => load.requestsPerS)),
      ms(figure((figures) => latencyOf(figures).p50)),
      ms(figure((figures) => latencyOf(figures).p99)),
      ms(figure((figures) => latencyOf(figures).p999)),
      `${figure(({ cpuUsPerCall }) => cpuUsPerCall).toFixed(1)} µs`,
      `${Math.round(100 * figure(({ cpuShare }) => cpuShare))} %`,
    ];
  });
  const against = (read: (figures: GeneratedFigures) => number): readonly number[] =>
    rounds.map((round) => read(round.shiplog) / read(round.peer));
  const throughput = against(({ load }) => load.requestsPerS);
  return [
    `### ${title}, ${connections} connections`,
    '',
    ...table(['', 'requests/s', 'p50', 'p99', 'p99.9', 'processor time per call', "generator's core"], rows),
    '',
    `Shiplog : ${PEER.name} = ${withRange(throughput)} in requests/s, ` +
      `${ratio(against(({ load }) => load.all.latencyMs!.p50))} in p50, ` +
      `${ratio(against(({ load }) => load.all.latencyMs!.p99))} in p99.`,
  ];
}
