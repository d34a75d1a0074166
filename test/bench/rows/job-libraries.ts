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

interface Stores<Each> {
  readonly shiplog: Each;
  readonly peer: Each;
  readonly postgres: Each | undefined;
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

async function run(rig: Rig): Promise<RowReport> {
  const lines = [...METHOD, '', ...(await measureAll(rig))];
  if (!isOnPath('gcc')) {
    rig.options.onStep('leaving out the slower disk: gcc is not on the PATH');
    return { lines };
  }
  await rig.stopAll();
  const slowTable = await measureAll(rig, buildSlowSyncLauncher(rig.directory));
  const slowMethod = `Each fsync takes ${SYNC_DELAY_MS} ms longer, [as on a network volume](#on-a-slower-disk).`;
  return { lines: [...lines, '', '### Jobs on a slower disk', '', slowMethod, '', ...slowTable] };
}

/** Starts the stores, and returns the table of all libraries. */
async function measureAll(rig: Rig, slowSyncLauncher?: readonly string[]): Promise<readonly string[]> {
  const pair = await startShiplogPair(rig, 'http', slowSyncLauncher);
  const peer = await startPeerPair(rig, slowSyncLauncher);
  const postgres = isOnPath('postgres') ? await startPostgresPair(rig, slowSyncLauncher) : undefined;
  if (slowSyncLauncher !== undefined) {
    for (const each of [pair, peer, postgres]) if (each !== undefined) assertSlowSyncs(each);
  }
  const gateways = await Promise.all(Array.from({ length: MACHINE_COUNT }, () => startGateway(rig, pair)));
  const urlsOf = (scheme: string, { target }: Pair): string[] =>
    Array.from({ length: MACHINE_COUNT }, () => target.url.replace('http://', scheme));
  const stores = {
    shiplog: {
      name: 'Shiplog',
      urls: gateways.map((gateway) => urlsOf('redis://', gateway)[0]!),
      workerUrls: gateways.map((gateway) => urlsOf('redis://worker:any@', gateway)[0]!),
    },
    peer: { name: PEER.name, urls: urlsOf('redis://', peer) },
    postgres: postgres && { name: 'PostgreSQL', urls: urlsOf('postgresql://postgres@', postgres) },
  };
  const rows: string[][] = [];
  for (const library of JOB_LIBRARIES) {
    if (isInstalled(library)) rows.push(...(await measure(rig, library, stores, pair.pids[0]!)));
    else rig.options.onStep(`leaving out ${library.name}, which is not installed`);
  }
  const head = [
    'library',
    'senders',
    'jobs/s',
    PEER.name,
    `× ${PEER.name}`,
    'PostgreSQL',
    '× PostgreSQL',
    "primary's CPU time for a job",
  ];
  return table(head, rows);
}

async function measure(
  rig: Rig,
  library: JobLibrary,
  stores: Stores<JobStore>,
  primaryPid: number,
): Promise<string[][]> {
  const { seconds, warmUp } = rig.options;
  const programs = [
    stores.shiplog,
    stores.peer,
    ...(library.runsOnPostgres && stores.postgres ? [stores.postgres] : []),
  ].map((each) => new JobPrograms(rig, library, each));
  const takeSample = async (each: JobPrograms, senderCount: number): Promise<Sample> => {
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
    await programs[0]!.run(WARM_UP_S, 1);
    // A job costs more once each finished job displaces an old one, so the rounds begin only then.
    for (const each of programs) {
      while (each.sentCount < (library.keptJobCount ?? 0)) await each.run(1, 1);
    }
  }
  const rows = [];
  for (const senderCount of library.senderCounts) {
    const rounds = await rig.rounds(async (_count, onStep) => {
      onStep(`${library.name}, ${MACHINE_COUNT * senderCount} senders`);
      const samples = [];
      for (const each of programs) samples.push(await takeSample(each, senderCount));
      return samples;
    });
    rows.push([library.name, String(MACHINE_COUNT * senderCount), ...cellsOf(rounds)]);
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
