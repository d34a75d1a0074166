/** Divides test files into batches, one for each mocha process, and orders them so that no core idles. */

import type { Pace } from './work-queue.ts';

/** These files mostly wait: for timeouts, for health checks, or for threads of low priority. */
const MOSTLY_IDLE =
  /\/(sqlite-store|snapshot-service|slow-clients|(slow-followers|steady-readers)\.long|(suites|haproxy|installed-chart)\.nightly)\.test\./;
/** These files run while no other test does. */
const EXCLUSIVE = new Set([
  // It keeps two cores busy, and compares the rates of its clients. Other tests would distort those rates.
  'test/faults/torture/gateway/gateway.long.test.ts',
  // Its libraries keep their default timeouts. Beside other tests, BullMQ's trim outlasts a job's lock of 30 s.
  'test/redis/job-queues/backlog.nightly.test.ts',
  // It expects no failover, which other tests could cause by starving the primary.
  'test/redis/largest-script.nightly.test.ts',
  // wrk measures for a fixed time. Beside other tests, its TLS handshakes can take all of that time.
  'test/bench/rows/rows.nightly.test.ts',
]);
/** These files take longest. They start first, in this order, so that the run does not end with one. */
const LONGEST = [
  'test/faults/bit-flips/bit-flips.long.test.ts',
  'test/compatibility/upgrades/installed-pair.nightly.test.ts',
  'test/repository/docs/docs.test.ts',
  'test/deployment/package/installed-package.nightly.test.ts',
  'test/faults/torture/rows.long.test.ts',
  'test/faults/simulation/mutants/mutants.nightly.test.ts',
  'test/console/console.long.test.ts',
  'test/cluster/promotion/any-step.long.test.ts',
  'test/faults/simulation/campaign.long.test.ts',
  'test/faults/torture/checks/instrument.nightly.test.ts',
  'test/http/connection/differential.nightly.test.ts',
];
/** These files put nodes under load, and judge their memory or their rates. */
const WITH_REAL_HEAP = /(\/(torture|bench)\/.*|\/slow-followers)\.(long|nightly)\.test\.ts$/;
/** Files of one batch share the time that a process takes to load and to compile `lib/`. */
const FILES_PER_BATCH = { regular: 32, long: 8, nightly: 1 } as const;
/** Most of these files start real nodes. Their batches take three times as long as others, so they come first. */
const WITH_NODES = /^test\/(client\/|redis\/(?!(evaluator|gateway|primary|protocol)\/))/;
/** These tests spend their time in other processes. As small batches, they fill the end of the run. */
const WITH_PROCESSES = /^test\/(cli|tools|integration)\//;
const FILES_PER_SMALL_BATCH = 8;
/**
 * The simulation limits the buffers of its whole process, so its tests share that with no others. A memory
 * cluster that a test leaves running is never collected: Node.js retains the listeners of `AbortSignal.any`.
 */
const SIMULATION = /^test\/faults\/simulation\//;

export type Suite = keyof typeof FILES_PER_BATCH;

export interface Batch {
  readonly suite: Suite;
  readonly files: readonly string[];
  readonly pace: Pace;
}

export function batchesOf(files: readonly string[], suite: Suite): readonly Batch[] {
  const inBatchesOf = (size: number, group: readonly string[] = [], pace: Pace = 'busy'): readonly Batch[] =>
    Array.from({ length: Math.ceil(group.length / size) }, (_, index) => ({
      suite,
      files: group.slice(index * size, (index + 1) * size),
      pace,
    }));
  const longest = LONGEST.filter((file) => files.includes(file));
  const others = files.filter((file) => !longest.includes(file));
  const { exclusive, idle, single, withNodes, simulation, shared, small } = Object.groupBy(others, kindOf);
  return [
    ...inBatchesOf(1, exclusive, 'exclusive'),
    ...inBatchesOf(1, idle, 'idle'),
    ...inBatchesOf(1, longest),
    ...inBatchesOf(1, single),
    ...inBatchesOf(FILES_PER_BATCH[suite], withNodes),
    ...inBatchesOf(FILES_PER_BATCH[suite], simulation),
    ...inBatchesOf(FILES_PER_BATCH[suite], shared),
    ...inBatchesOf(FILES_PER_SMALL_BATCH, small),
  ];
}

/** Returns the suite that the file's name puts it in. A regular file may also have slow tests for the long suite. */
export function suiteOf(file: string): Suite {
  if (file.endsWith('.nightly.test.ts')) return 'nightly';
  return file.endsWith('.long.test.ts') ? 'long' : 'regular';
}

export function needsRealHeap(file: string): boolean {
  return WITH_REAL_HEAP.test(file);
}

function kindOf(
  file: string,
): 'exclusive' | 'idle' | 'single' | 'withNodes' | 'simulation' | 'shared' | 'small' {
  if (EXCLUSIVE.has(file)) return 'exclusive';
  if (MOSTLY_IDLE.test(file)) return 'idle';
  if (suiteOf(file) !== 'regular') return 'single';
  if (WITH_NODES.test(file)) return 'withNodes';
  if (SIMULATION.test(file)) return 'simulation';
  return WITH_PROCESSES.test(file) ? 'small' : 'shared';
}
