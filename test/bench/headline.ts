/**
 * Measures the figures of docs/benchmarks.md and of the README in one run: the deployed pair beside
 * other stores, GET and SET on one node, larger values, and the replica's lag.
 */
import { readFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { CAN_PIN } from './bench-process.ts';
import { type LagFigures, measureLag } from './bench.ts';
import { type DeployedResult, WRITER_LOADS, measureDeployed } from './deployed/measure.ts';
import { CHART_FILE, ratesOf, renderDeployed } from './deployed/render.ts';
import { type GeneratedFigures, fill } from './generated-load.ts';
import { ms, table, whole, withRange } from './markdown.ts';
import { PEER, STORES, type StoreName, storeLabel } from './peer.ts';
import { type PeersResult, type ServedLoad, runPeers } from './peers.ts';
import { Rig } from './rows/rig.ts';
import type { RowsOptions } from './rows/row.ts';
import { type SizeResult, measureValueSizes } from './rows/value-sizes.ts';
import { median, percentile } from './statistics.ts';

/** Everything but plain GET and SET gets fewer and shorter rounds, to keep the run within ten minutes. */
const SHORT_RUNS_MAX = 3;
const SHORT_SECONDS_MAX = 2;
const CALLS = ['get', 'set'] as const;

export interface HeadlineResult {
  readonly peers: PeersResult;
  /** The options with which `sizes`, `deployed` and `lag` were measured. */
  readonly shortOptions: RowsOptions;
  readonly sizes: readonly SizeResult[];
  readonly deployed: DeployedResult;
  readonly lag: LagFigures;
  readonly loadAverageAtEnd: number;
}

/** The same load on both stores, within one round. */
type Pair = Readonly<Record<StoreName, GeneratedFigures>>;

export async function runHeadline(options: RowsOptions): Promise<HeadlineResult> {
  const peers = await runPeers(options);
  const shortOptions = {
    ...options,
    runs: Math.min(options.runs, SHORT_RUNS_MAX),
    seconds: Math.min(options.seconds, SHORT_SECONDS_MAX),
  };
  // A warm-up round of all sizes would take half a minute. Filling the tables warms those servers instead.
  const sizes = await withRig({ ...shortOptions, warmUp: false }, measureValueSizes);
  const deployed = await withRig({ ...shortOptions, warmUp: false }, measureDeployed);
  const halfRate = Math.round(rateOf(pairsOf(peers, 'set'), 'shiplog') / 2);
  const lag = await withRig(shortOptions, (rig) => measureReplicaLag(rig, halfRate));
  return { peers, shortOptions, sizes, deployed, lag, loadAverageAtEnd: loadavg()[0]! };
}

async function withRig<Result>(
  options: RowsOptions,
  measure: (rig: Rig) => Promise<Result>,
): Promise<Result> {
  const rig = new Rig(options);
  try {
    return await measure(rig);
  } finally {
    await rig.close();
  }
}

async function measureReplicaLag(rig: Rig, writesPerS: number): Promise<LagFigures> {
  const primary = await rig.serve({ dataDirectory: rig.newPath('primary'), core: null });
  await fill(primary.url, rig.options);
  const replica = await rig.serve({
    dataDirectory: rig.newPath('replica'),
    core: null,
    flags: ['--follow', primary.url],
  });
  return await measureLag(primary.url, replica.url, writesPerS, rig.options);
}

/** Returns the generated sections of docs/benchmarks.md, by their headings. */
export function renderHeadline(result: HeadlineResult): ReadonlyMap<string, string> {
  return new Map([
    ['Release and hardware', renderSetup(result)],
    ['A pair as it is deployed', renderDeployed(result.deployed, roundsOf(result.shortOptions))],
    ['Reads and writes', renderCalls(result)],
    ['Larger values', renderSizes(result)],
    ['Replica lag', renderLag(result)],
  ]);
}

/** Returns the README's section on speed. */
export function renderSummary({ peers, deployed }: HeadlineResult): string {
  const rates = (pairs: readonly Pair[], unit: string): string =>
    `${roughly(rateOf(pairs, 'shiplog'))} ${unit} (${roughly(rateOf(pairs, 'peer'))})`;
  const writers = WRITER_LOADS.map((load) => {
    const [own, peer] = STORES.map((store) =>
      roughly(median(ratesOf(deployed.samples, load, storeLabel(store)))),
    );
    return `${own} (${peer}) from ${load.name}`;
  });
  return [
    `![Writes a second by the number of writers](docs/${CHART_FILE})`,
    `These loads last a few seconds, without TLS. In brackets is ${storeLabel('peer')} with \`appendfsync always\`.`,
    `**A pair** syncs each write on both nodes. In a second it takes ${writers.join(', ')}.`,
    `**A single node**${CAN_PIN ? ' on one core' : ''} takes ${rates(pairsOf(peers, 'set'), 'synced writes/s')} ` +
      `and answers ${rates(pairsOf(peers, 'get'), 'reads/s')}, on ${peers.options.connections} connections.`,
  ].join('\n');
}

function renderSetup({ peers: { machine }, loadAverageAtEnd }: HeadlineResult): string {
  const manifest = readFileSync(new URL('../../package.json', import.meta.url), 'utf8');
  const { version } = JSON.parse(manifest) as { version: string };
  return [
    `- Shiplog ${version} (commit ${machine.commit}), beside ${storeLabel('peer')}.`,
    `- ${machine.description}, ${loadAverageAtEnd.toFixed(1)} at the end.`,
  ].join('\n');
}

function renderCalls({ peers }: HeadlineResult): string {
  const { connections, keys, valueBytes } = peers.options;
  const rows = CALLS.flatMap((call) =>
    STORES.map((store) => {
      const pairs = pairsOf(peers, call);
      const loads = pairs.map((pair) => pair[store]);
      return [
        `${call.toUpperCase()}, ${storeLabel(store)}`,
        ...speedCells(pairs, store),
        `${median(loads.map((load) => load.cpuUsPerCall)).toFixed(1)} µs`,
        `${Math.round(100 * median(loads.map((load) => load.cpuShare)))} %`,
      ];
    }),
  );
  return [
    `${connections} connections, ${whole(keys)} keys, values of ${valueBytes} bytes; ${roundsOf(peers.options)}.`,
    CAN_PIN ? 'The server has one core and the generator another.' : 'No process is pinned to a core.',
    '',
    ...table([...SPEED_HEAD, 'processor time per call', "generator's core"], rows),
    '',
    "Processor time counts all of the server's threads, in user and kernel mode, including the work that it defers.",
  ].join('\n');
}

function renderSizes({ sizes, shortOptions }: HeadlineResult): string {
  const rows = CALLS.flatMap((call) =>
    sizes.map(({ bytes, rounds }) => {
      const pairs = rounds.map((round) => round[call]);
      return [
        `${call.toUpperCase()} of ${bytes / 1_000} KB`,
        ...STORES.map((store) => whole(rateOf(pairs, store))),
        ratioOf(pairs),
      ];
    }),
  );
  return [
    `${shortOptions.connections} connections, 10 MB of values in all; ${roundsOf(shortOptions)}. ` +
      'The servers may use every core.',
    '',
    ...table(['requests/s', ...STORES.map(storeLabel), `× ${PEER.name}`], rows),
  ].join('\n');
}

function renderLag({ lag: { lagsMs, writesPerS } }: HeadlineResult): string {
  const percentiles = [50, 99, 100].map((percent) => ms(percentile(lagsMs, percent)));
  return [
    "The time from the primary's `200` until a read on the replica returns that write, including the read's round trip.",
    'The primary takes half of its highest write rate. Primary, replica and generator share the cores.',
    '',
    ...table(
      ['writes/s', 'p50', 'p99', 'longest', 'samples'],
      [[whole(writesPerS), ...percentiles, whole(lagsMs.length)]],
    ),
  ].join('\n');
}

const SPEED_HEAD = ['', 'requests/s', `× ${PEER.name}`, 'p50', 'p99'];

function speedCells(pairs: readonly Pair[], store: StoreName): readonly string[] {
  const latency = (name: 'p50' | 'p99'): string =>
    ms(median(pairs.map((pair) => pair[store].load.all.latencyMs![name])));
  return [
    whole(rateOf(pairs, store)),
    store === 'peer' ? '' : ratioOf(pairs),
    latency('p50'),
    latency('p99'),
  ];
}

function pairsOf({ rounds }: PeersResult, call: 'get' | 'set'): readonly Record<StoreName, ServedLoad>[] {
  return rounds.map((round) => round[call]);
}

function rateOf(pairs: readonly Pair[], store: StoreName): number {
  return median(pairs.map((pair) => pair[store].load.requestsPerS));
}

function ratioOf(pairs: readonly Pair[]): string {
  return withRange(pairs.map(({ shiplog, peer }) => shiplog.load.requestsPerS / peer.load.requestsPerS));
}

function roundsOf({ runs, seconds }: { readonly runs: number; readonly seconds: number }): string {
  return `${runs} round${runs === 1 ? '' : 's'} of ${seconds} s`;
}

function roughly(value: number): string {
  return whole(Number(value.toPrecision(3)));
}
