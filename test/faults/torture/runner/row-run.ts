/**
 * A row on several clusters at once: each waits for a part of its time, for starts, syncs, and peers that are
 * given up. Each has a share of the rounds and a workbench, ports and chance of its own. A share is a range
 * of numbers: what goes in turn comes as often as on one cluster.
 */
import { availableParallelism } from 'node:os';

import { SeededRandom } from '../../../support/seeded-random.ts';
import { type RoundProgress, type Row, type RowResult, sumOf } from './row.ts';
import { Workbench } from '../rig/workbench.ts';

/** The load on all of them comes from this one process. */
const JOBS_DEFAULT_MAX = 8;
export const JOBS_DEFAULT = Math.min(2 * availableParallelism(), JOBS_DEFAULT_MAX);
/**
 * In a short run most rows have one cluster, and wait half of the time. Long ones have the machine to
 * themselves.
 */
export const SHORT_ROWS_AT_ONCE = Math.max(2, JOBS_DEFAULT - 1);
/** With fewer, a cluster spends more on its start and its final check than on faults. */
const ROUNDS_PER_CLUSTER_MIN = 6;
/**
 * A cluster's log and table grow with every round, and with them the time that a start and a check of
 * everything take.
 */
const ROUNDS_PER_CLUSTER_MAX = 50;

export interface RowRunOptions {
  readonly rounds: number;
  /** Clusters at once, where the row can use so many. */
  readonly jobs: number;
  readonly seed: number;
  /** Of the disk to test; else that of the temporary directory. */
  readonly directory?: string;
  /** After each round of any cluster, with the number of those that are done. */
  readonly onRound?: (progress: RoundProgress) => void;
}

/** What one row found, or why it could not tell. */
export type RowReport = {
  readonly name: string;
  readonly elapsedMs: number;
  /** Logs and data of the clusters that found something. */
  readonly keptDirectories: readonly string[];
} & ({ readonly result: RowResult } | { readonly failures: readonly Error[] });

export interface Share {
  readonly firstRound: number;
  readonly rounds: number;
}

/** Never throws. Where one cluster finds something, the others go on to their end. */
export async function runRow(row: Row, options: RowRunOptions): Promise<RowReport> {
  const startMs = performance.now();
  const keptDirectories: string[] = [];
  let done = 0;
  const onRound = (progress: RoundProgress): void => options.onRound?.({ ...progress, round: (done += 1) });

  const runShare = async (share: Share, random: SeededRandom): Promise<RowResult> => {
    const workbench = Workbench.open(options.directory);
    let isClean = false;
    try {
      const result = await row.run({ ...share, random, workbench, nodeEnvironment: process.env, onRound });
      isClean = result.findings.length === 0;
      return result;
    } finally {
      if (isClean) workbench.close();
      else keptDirectories.push(workbench.closeAndKeepFiles());
    }
  };
  const shares =
    row.isOneCluster === true
      ? [{ firstRound: 1, rounds: options.rounds }]
      : sharesOf(options.rounds, options.jobs);
  const seeds = new SeededRandom(options.seed);
  const clusters = shares.map((share) => ({ share, random: seeds.fork() }));
  const ends = await Promise.allSettled(
    runInTurn(clusters, options.jobs, ({ share, random }) => runShare(share, random)),
  );

  const failures = ends.flatMap((end) => (end.status === 'rejected' ? [end.reason as Error] : []));
  const report = { name: row.name, elapsedMs: performance.now() - startMs, keptDirectories };
  if (failures.length > 0) return { ...report, failures };
  return {
    ...report,
    result: merged(ends.flatMap((end) => (end.status === 'fulfilled' ? [end.value] : []))),
  };
}

/** Rounds 1 to `rounds`, in ranges of nearly the same length, one for each cluster. */
export function sharesOf(rounds: number, jobs: number): readonly Share[] {
  const count = Math.max(
    Math.ceil(rounds / ROUNDS_PER_CLUSTER_MAX),
    Math.min(jobs, Math.floor(rounds / ROUNDS_PER_CLUSTER_MIN)),
  );
  const startOf = (index: number): number => Math.round((index * rounds) / count);
  return Array.from({ length: count }, (_, index) => ({
    firstRound: startOf(index) + 1,
    rounds: startOf(index + 1) - startOf(index),
  }));
}

/**
 * Begins with as many as may run at once; the others follow in their order.
 * @returns how each ends, in the order of `items`.
 */
export function runInTurn<T, R>(
  items: readonly T[],
  atOnce: number,
  run: (item: T) => Promise<R>,
): readonly Promise<R>[] {
  const ends = items.map(() => Promise.withResolvers<R>());
  // All workers take from the same iterator.
  const left = items.entries();
  const work = async (): Promise<void> => {
    for (const [index, item] of left) {
      const running = run(item);
      ends[index]!.resolve(running);
      await Promise.allSettled([running]);
    }
  };
  for (let worker = 0; worker < atOnce; worker += 1) void work();
  return ends.map(({ promise }) => promise);
}

function merged(results: readonly RowResult[]): RowResult {
  const isAlone = results.length === 1;
  return {
    ...sumOf(results),
    notes: results.flatMap(({ notes }, index) =>
      notes.map((note) => (isAlone ? note : `cluster ${index + 1}: ${note}`)),
    ),
  };
}
