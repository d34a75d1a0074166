/** Measures a pair as it is deployed, at the loads that most sites have, beside other replicated stores. */
import { setTimeout as wait } from 'node:timers/promises';
import { isOnPath } from '../bench-process.ts';
import { type GeneratedFigures, generateLoad } from '../generated-load.ts';
import { cpuSeconds, proportionalBytes, withChildren } from '../process-figures.ts';
import { pauseAfterWrites } from '../rounds.ts';
import type { Rig } from '../rows/rig.ts';
import type { Pair } from './pairs.ts';
import { assertSlowSyncs, buildSlowSyncLauncher } from './slow-sync.ts';
import { startStores } from './stores.ts';

export const VALUE_BYTES = 300;
export const KEYS_MAX = 20_000;
/** The requests that wait behind wrk's TLS handshakes must stay well below a hundredth of its run. */
export const TLS_READ_FACTOR = 4;

export interface Load {
  readonly name: string;
  readonly what: 'get' | 'set' | 'mostly-get';
  readonly connections: number;
  readonly requestsPerS?: number;
  /** Shiplog gets this load from its JavaScript client, and no other store gets it. */
  readonly usesClient?: boolean;
}

const READER: Load = { name: '1 reader', what: 'get', connections: 1 };
const WRITER: Load = { name: '1 writer', what: 'set', connections: 1 };
export const READERS: Load = { name: '64 readers', what: 'get', connections: 64 };
export const WRITERS: Load = { name: '64 writers', what: 'set', connections: 64 };
export const WRITER_LOADS: readonly Load[] = [
  WRITER,
  { name: '8 writers', what: 'set', connections: 8 },
  WRITERS,
];
const CLIENT_LOADS: readonly Load[] = [WRITER, WRITERS].map((load) => ({
  ...load,
  name: `${load.name}, JavaScript client`,
  usesClient: true,
}));
const LOADS: readonly Load[] = [
  READER,
  READERS,
  ...WRITER_LOADS,
  ...CLIENT_LOADS,
  { name: '16 clients, a tenth writes', what: 'mostly-get', connections: 16 },
  { name: '100 writes/s', what: 'set', connections: 1, requestsPerS: 100 },
];

export interface Sample extends GeneratedFigures {
  readonly label: string;
  readonly load: Load;
  /** The processor time of all servers for one call. */
  readonly cpuUs: number;
}

export interface DeployedResult {
  readonly keys: number;
  readonly atRest: readonly { readonly label: string; readonly coreShare: number; readonly bytes: number }[];
  /** The samples, in the order of their rounds. */
  readonly samples: readonly Sample[];
  readonly tlsSamples: readonly Sample[];
  /** The samples with slower syncs. There are none on a machine without a C compiler. */
  readonly slowSamples: readonly Sample[];
}

export async function measureDeployed(rig: Rig): Promise<DeployedResult> {
  const pairs = await startStores(rig, [
    'shiplog',
    'gateway',
    'etcd',
    'webdis',
    'peer',
    'kvrocks',
    'postgres',
  ]);
  const atRest = await measureIdle(pairs, 5 * rig.options.seconds);
  const { keys, samples } = await measureLoads(rig, pairs, LOADS);
  await rig.stopAll();
  const tlsPairs = await startStores(rig, ['shiplog', 'etcd', 'peer'], { scheme: 'https' });
  const { samples: tlsSamples } = await measureLoads(rig, tlsPairs, [READER, READERS, WRITER, WRITERS]);
  await rig.stopAll();
  return { atRest, keys, samples, tlsSamples, slowSamples: await measureSlowSyncs(rig) };
}

/** Fills the stores, and lets them take turns at each load. */
export async function measureLoads(
  rig: Rig,
  pairs: readonly Pair[],
  loads: readonly Load[],
): Promise<Pick<DeployedResult, 'keys' | 'samples'>> {
  const keys = Math.min(rig.options.keys, KEYS_MAX);
  for (const pair of pairs) await fill(pair, keys);
  const rounds = await rig.rounds(async (count, onStep) => {
    const samples: Sample[] = [];
    for (const load of loads) {
      onStep(load.name);
      for (const pair of count % 2 === 0 ? pairs.toReversed() : pairs) {
        if (load.usesClient === true && pair.target.protocol !== 'http') continue;
        const isTlsRead = load === READERS && pair.target.url.startsWith('https:');
        const seconds = rig.options.seconds * (isTlsRead ? TLS_READ_FACTOR : 1);
        samples.push(await takeSample(pair, load, { keys, seconds }));
      }
    }
    return samples;
  });
  return { keys, samples: rounds.flat() };
}

export async function fill(pair: Pair, keys: number): Promise<void> {
  if (pair.fill !== undefined) return pair.fill(keys, VALUE_BYTES, pair.target.ttlS);
  const plan = { connections: 128, pipeline: 1 };
  await generateLoad({ ...pair.target, what: 'fill', keys, valueBytes: VALUE_BYTES, plan });
}

export async function takeSample(
  pair: Pair,
  load: Load,
  { keys, seconds }: { keys: number; seconds: number },
): Promise<Sample> {
  const plan = { ...load, pipeline: 1, durationMs: 1_000 * seconds };
  const cpuBefore = totalOf(pair, cpuSeconds);
  const figures = await generateLoad({
    ...pair.target,
    what: load.what,
    usesClient: load.usesClient === true,
    keys,
    valueBytes: VALUE_BYTES,
    plan,
  });
  if (load.what !== 'get' && pair.appliesLater) await pauseAfterWrites(seconds);
  const cpuUs = (1e6 * (totalOf(pair, cpuSeconds) - cpuBefore)) / figures.answered;
  return { ...figures, label: pair.label, load, cpuUs };
}

async function measureSlowSyncs(rig: Rig): Promise<readonly Sample[]> {
  if (!isOnPath('gcc')) {
    rig.options.onStep('leaving out the slower disk: gcc is not on the PATH');
    return [];
  }
  const launcher = buildSlowSyncLauncher(rig.directory);
  const pairs = await startStores(rig, ['shiplog', 'webdis', 'peer', 'postgres'], { launcher });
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

function totalOf(pair: Pair, figureOf: (pid: number) => number, retries = WRITERS.connections): number {
  try {
    return withChildren(pair.pids).reduce((sum, pid) => sum + figureOf(pid), 0);
  } catch (error) {
    // PostgreSQL has a process for each connection. One that has just ended now counts for its parent.
    const hasEnded = ['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '');
    if (!hasEnded || retries === 0) throw error;
    return totalOf(pair, figureOf, retries - 1);
  }
}
