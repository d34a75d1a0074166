/** Jobs a second with each library: through three gateways, on the peer, and for BullMQ also on PostgreSQL. */
import { isOnPath } from '../bench-process.ts';
import {
  type Pair,
  startGateway,
  startPeerPair,
  startPostgresPair,
  startShiplogPair,
} from '../deployed/pairs.ts';
import { SYNC_DELAY_MS, assertSlowSyncs, buildSlowSyncLauncher } from '../deployed/slow-sync.ts';
import {
  JOB_LIBRARIES,
  type JobLibrary,
  type JobStore,
  JobPrograms,
  isInstalled,
} from '../jobs/job-program.ts';
import { table, whole, withRange } from '../markdown.ts';
import { PEER } from '../peer.ts';
import { cpuSeconds } from '../process-figures.ts';
import { median } from '../statistics.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport } from './row.ts';

/** The stores on one kind of disk. */
interface Stores {
  readonly shiplog: JobStore;
  readonly peer: JobStore;
  readonly postgres: JobStore | undefined;
  readonly primaryPid: number;
}

interface Sample {
  readonly rate: number;
  /** The processor time of Shiplog's primary for one job. */
  readonly primaryMs: number;
}

const MACHINE_COUNT = 3;
/** V8 compiles for long, so the first seconds of a library cost up to twice as much. */
const WARM_UP_S = 10;

const METHOD = [
  'Three application machines each run one worker process and one sender process. All of them, and the servers, share the same cores. No store uses TLS.',
  'The jobs have an argument of 160 bytes and do nothing, and each sender waits for its enqueue. A round ends when the last job has run.',
  "A worker process runs 10 jobs at once, except for Laravel's one and Celery's two. Celery stores no results.",
  "As [the manual advises](../redis/job-queues.md#settings), Shiplog's workers log in as `worker`, and BullMQ keeps the last 1,000 finished jobs.",
  '',
  '- Shiplog has a gateway for each machine. A job is on two disks before its enqueue returns.',
  `- ${PEER.name} fsyncs each write, but does not wait for its replica. So a failover can lose jobs.`,
  '- PostgreSQL waits for its synchronous standby, which promises what Shiplog does. Only BullMQ can use it in place of Redis.',
  '  There, BullMQ removes each finished job at once, which is less work. Keeping the last 1,000 makes jobs fail with deadlocks.',
];

export const jobLibraries: Row = { name: 'jobs', heading: 'Job libraries', run };

const HEAD = [
  'library',
  'senders',
  'jobs/s',
  PEER.name,
  `× ${PEER.name}`,
  'PostgreSQL',
  '× PostgreSQL',
  "primary's CPU time for a job",
];

async function run(rig: Rig): Promise<RowReport> {
  const disks = [await startStores(rig)];
  if (isOnPath('gcc')) disks.push(await startStores(rig, buildSlowSyncLauncher(rig.directory)));
  else rig.options.onStep('leaving out the slower disk: gcc is not on the PATH');
  const tables = disks.map((): string[][] => []);
  for (const library of JOB_LIBRARIES) {
    if (!isInstalled(library)) rig.options.onStep(`leaving out ${library.name}, which is not installed`);
    else (await measure(rig, library, disks)).forEach((rows, disk) => tables[disk]!.push(...rows));
  }
  const [fast, slow] = tables.map((rows) => table(HEAD, rows));
  const slowMethod =
    `Each fsync takes ${SYNC_DELAY_MS} ms longer, [as on a network volume](benchmarks.md#on-a-slower-disk). ` +
    'These stores take turns with those above, so the two tables can be compared.';
  const slowLines = slow === undefined ? [] : ['', '### Jobs on a slower disk', '', slowMethod, '', ...slow];
  return { lines: [...METHOD, '', ...fast!, ...slowLines] };
}

async function startStores(rig: Rig, slowSyncLauncher?: readonly string[]): Promise<Stores> {
  const pair = await startShiplogPair(rig, 'http', slowSyncLauncher);
  const peer = await startPeerPair(rig, slowSyncLauncher);
  const postgres = isOnPath('postgres') ? await startPostgresPair(rig, slowSyncLauncher) : undefined;
  if (slowSyncLauncher !== undefined) {
    for (const each of [pair, peer, postgres]) if (each !== undefined) assertSlowSyncs(each);
  }
  const gateways = await Promise.all(Array.from({ length: MACHINE_COUNT }, () => startGateway(rig, pair)));
  const urlsOf = (scheme: string, { target }: Pair): string[] =>
    Array.from({ length: MACHINE_COUNT }, () => target.url.replace('http://', scheme));
  return {
    primaryPid: pair.pids[0]!,
    shiplog: {
      name: 'Shiplog',
      urls: gateways.map((gateway) => urlsOf('redis://', gateway)[0]!),
      workerUrls: gateways.map((gateway) => urlsOf('redis://worker:any@', gateway)[0]!),
    },
    peer: { name: PEER.name, urls: urlsOf('redis://', peer) },
    postgres: postgres && { name: 'PostgreSQL', urls: urlsOf('postgresql://postgres@', postgres) },
  };
}

/** Returns the library's rows for each disk. */
async function measure(rig: Rig, library: JobLibrary, disks: readonly Stores[]): Promise<string[][][]> {
  const { seconds, warmUp } = rig.options;
  const programsByDisk = disks.map(({ shiplog, peer, postgres }) =>
    [shiplog, peer, ...(library.runsOnPostgres && postgres ? [postgres] : [])].map(
      (store) => new JobPrograms(rig, library, store),
    ),
  );
  const programs = programsByDisk.flat();
  const takeSample = async (
    each: JobPrograms,
    senderCount: number,
    { primaryPid }: Stores,
  ): Promise<Sample> => {
    const [startMs, startCpuS] = [performance.now(), cpuSeconds(primaryPid)];
    const count = await each.run(seconds, senderCount);
    return {
      rate: (1_000 * count) / (performance.now() - startMs),
      primaryMs: (1_000 * (cpuSeconds(primaryPid) - startCpuS)) / count,
    };
  };
  // The first job waits until all programs have started.
  for (const each of programs) await each.run(0, Math.max(...library.senderCounts));
  if (warmUp) {
    for (const [onShiplog] of programsByDisk) await onShiplog!.run(WARM_UP_S, 1);
    // A job costs more once each finished job displaces an old one, so the rounds begin only then.
    for (const each of programs) {
      while (each.sentCount < (library.keptJobCount ?? 0)) await each.run(1, 1);
    }
  }
  const rows = disks.map((): string[][] => []);
  for (const senderCount of library.senderCounts) {
    const rounds = await rig.rounds(async (_count, onStep) => {
      onStep(`${library.name}, ${MACHINE_COUNT * senderCount} senders`);
      const samples = disks.map((): Sample[] => []);
      for (const [disk, stores] of disks.entries()) {
        for (const each of programsByDisk[disk]!) {
          samples[disk]!.push(await takeSample(each, senderCount, stores));
        }
      }
      return samples;
    });
    for (const [disk, ofDisk] of rows.entries()) {
      const cells = cellsOf(rounds.map((round) => round[disk]!));
      ofDisk.push([library.name, String(MACHINE_COUNT * senderCount), ...cells]);
    }
  }
  await Promise.all(programs.map((each) => each.stop()));
  return rows;
}

/** Each round has the samples of Shiplog, of the peer, and perhaps of PostgreSQL. */
function cellsOf(rounds: readonly (readonly Sample[])[]): string[] {
  const rateOf = (store: number): string => whole(median(rounds.map((round) => round[store]!.rate)));
  const comparedWith = (store: number): string[] =>
    rounds[0]![store] === undefined
      ? ['', '']
      : [rateOf(store), withRange(rounds.map((round) => round[0]!.rate / round[store]!.rate))];
  const primaryMs = median(rounds.map((round) => round[0]!.primaryMs));
  return [rateOf(0), ...comparedWith(1), ...comparedWith(2), `${primaryMs.toFixed(1)} ms`];
}
