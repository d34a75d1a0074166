/** Measures a pair as it is deployed, at the loads that most sites have, beside other replicated stores. */
import { setTimeout as wait } from 'node:timers/promises';
import { isOnPath } from '../bench-process.ts';
import { generateLoad } from '../generated-load.ts';
import { cpuSeconds, proportionalBytes, withChildren } from '../process-figures.ts';
import { pauseAfterWrites } from '../rounds.ts';
import type { Rig } from '../rows/rig.ts';
import { type Pair, startPeerPair, startPostgresPair, startShiplogPair } from './pairs.ts';
import { assertSlowSyncs, buildSlowSyncLauncher } from './slow-sync.ts';

export const VALUE_BYTES = 300;
export const KEYS_MAX = 20_000;

export interface Load {
  readonly name: string;
  readonly what: 'get' | 'set' | 'mostly-get';
  readonly connections: number;
  readonly requestsPerS?: number;
}

export const WRITER_LOADS: readonly Load[] = [
  { name: '1 writer', what: 'set', connections: 1 },
  { name: '8 writers', what: 'set', connections: 8 },
  { name: '64 writers', what: 'set', connections: 64 },
];
export const LOADS: readonly Load[] = [
  ...WRITER_LOADS,
  { name: '16 clients, a tenth writes', what: 'mostly-get', connections: 16 },
  { name: '100 writes/s', what: 'set', connections: 1, requestsPerS: 100 },
];

export interface Sample {
  readonly label: string;
  readonly load: Load;
  readonly rate: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The processor time of both servers for one call. */
  readonly cpuUs: number;
}

export interface DeployedResult {
  readonly keys: number;
  readonly atRest: readonly { readonly label: string; readonly coreShare: number; readonly bytes: number }[];
  /** The samples, in the order of their rounds. */
  readonly samples: readonly Sample[];
  /** The samples with slower syncs. There are none on a machine without a C compiler. */
  readonly slowSamples: readonly Sample[];
}

export async function measureDeployed(rig: Rig): Promise<DeployedResult> {
  const pairs = await startPairs(rig);
  const atRest = await measureIdle(pairs, 5 * rig.options.seconds);
  const { keys, samples } = await measureLoads(rig, pairs, LOADS);
  await rig.stopAll();
  return { atRest, keys, samples, slowSamples: await measureSlowSyncs(rig) };
}

/** Fills the stores, which also warms them up, and lets them take turns at each load. */
export async function measureLoads(
  rig: Rig,
  pairs: readonly Pair[],
  loads: readonly Load[],
): Promise<Pick<DeployedResult, 'keys' | 'samples'>> {
  const { seconds } = rig.options;
  const keys = Math.min(rig.options.keys, KEYS_MAX);
  for (const { target } of pairs) {
    await generateLoad({
      ...target,
      what: 'fill',
      keys,
      valueBytes: VALUE_BYTES,
      plan: { connections: 4, pipeline: 1 },
    });
  }
  const rounds = await rig.rounds(async (count, onStep) => {
    const samples: Sample[] = [];
    for (const load of loads) {
      onStep(load.name);
      for (const pair of count % 2 === 0 ? pairs.toReversed() : pairs) {
        samples.push(await takeSample(pair, load, { keys, seconds }));
      }
    }
    return samples;
  });
  return { keys, samples: rounds.flat() };
}

async function startPairs(rig: Rig, launcher: readonly string[] = []): Promise<readonly Pair[]> {
  rig.options.onStep('starting the pairs');
  const pairs = [
    await startShiplogPair(rig, 'http', launcher),
    await startShiplogPair(rig, 'https', launcher),
    await startPeerPair(rig, launcher),
  ];
  if (isOnPath('postgres')) pairs.push(await startPostgresPair(rig, launcher));
  else rig.options.onStep('leaving out PostgreSQL: postgres is not on the PATH');
  return pairs;
}

async function measureSlowSyncs(rig: Rig): Promise<readonly Sample[]> {
  if (!isOnPath('gcc')) {
    rig.options.onStep('leaving out the slower disk: gcc is not on the PATH');
    return [];
  }
  const pairs = await startPairs(rig, buildSlowSyncLauncher(rig.directory));
  for (const pair of pairs) assertSlowSyncs(pair);
  return (await measureLoads(rig, pairs, WRITER_LOADS)).samples;
}

async function measureIdle(pairs: readonly Pair[], seconds: number): Promise<DeployedResult['atRest']> {
  // The first wait lets the work of the start end.
  await wait(1_000 * seconds);
  const before = pairs.map((pair) => totalOf(pair, cpuSeconds));
  await wait(1_000 * seconds);
  return pairs.map((pair, index) => ({
    label: pair.label,
    coreShare: (totalOf(pair, cpuSeconds) - before[index]!) / seconds,
    bytes: totalOf(pair, proportionalBytes),
  }));
}

async function takeSample(
  pair: Pair,
  load: Load,
  { keys, seconds }: { keys: number; seconds: number },
): Promise<Sample> {
  const plan = { ...load, pipeline: 1, durationMs: 1_000 * seconds };
  const cpuBefore = totalOf(pair, cpuSeconds);
  const { load: figures } = await generateLoad({
    ...pair.target,
    what: load.what,
    keys,
    valueBytes: VALUE_BYTES,
    plan,
  });
  if (load.what !== 'get') await pauseAfterWrites(seconds);
  const { p50, p99 } = figures.all.latencyMs!;
  const cpuUs = (1e6 * (totalOf(pair, cpuSeconds) - cpuBefore)) / figures.answered;
  return { label: pair.label, load, rate: figures.requestsPerS, p50Ms: p50, p99Ms: p99, cpuUs };
}

function totalOf(pair: Pair, figureOf: (pid: number) => number): number {
  try {
    return withChildren(pair.pids).reduce((sum, pid) => sum + figureOf(pid), 0);
  } catch (error) {
    // PostgreSQL has a process for each connection. One that has just ended now counts for its parent.
    if (!['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    return withChildren(pair.pids).reduce((sum, pid) => sum + figureOf(pid), 0);
  }
}
