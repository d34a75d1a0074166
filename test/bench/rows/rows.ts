/** All rows, in the order in which they are measured and stand in the report. */
import { loadavg } from 'node:os';
import { type Machine, assertRealDisk, describeMachine } from '../machine.ts';
import { archiveCost } from './archive-cost.ts';
import { bootstrap } from './bootstrap.ts';
import { calls } from './calls.ts';
import { catchUp } from './catch-up.ts';
import { client } from './client.ts';
import { consoles } from './consoles.ts';
import { deletedKeys } from './deleted-keys.ts';
import { endurance } from './endurance.ts';
import { followerCost } from './follower-cost.ts';
import { getHugeTable } from './get-10m.ts';
import { getUncached } from './get-uncached.ts';
import { guarded } from './guarded.ts';
import { importRow } from './import.ts';
import { inStep } from './in-step.ts';
import { keyRanges } from './key-ranges.ts';
import { largeTable } from './large-table.ts';
import { limitedToken } from './limited-token.ts';
import { manyReplicas } from './many-replicas.ts';
import { massExpiry } from './mass-expiry.ts';
import { memory } from './memory.ts';
import { redisGateway } from './redis-gateway.ts';
import { replicaGet } from './replica-get.ts';
import { restore } from './restore.ts';
import { Rig } from './rig.ts';
import type { Row, RowReport, RowsOptions } from './row.ts';
import { sessions } from './sessions.ts';
import { shortDeadlines } from './short-deadlines.ts';
import { slowClients } from './slow-clients.ts';
import { start } from './start.ts';
import { undo } from './undo.ts';
import { valueSizes } from './value-sizes.ts';
import { watchedTable } from './watched-table.ts';
import { watchers } from './watchers.ts';

export const ROWS: readonly Row[] = [
  calls,
  valueSizes,
  guarded,
  limitedToken,
  getUncached,
  replicaGet,
  inStep,
  getHugeTable,
  importRow,
  catchUp,
  bootstrap,
  followerCost,
  manyReplicas,
  memory,
  start,
  slowClients,
  watchedTable,
  deletedKeys,
  keyRanges,
  massExpiry,
  watchers,
  client,
  consoles,
  sessions,
  largeTable,
  shortDeadlines,
  endurance,
  undo,
  restore,
  archiveCost,
  redisGateway,
];

/** Ends a row that hangs in a step without a timeout of its own. */
const ROW_MS_MAX = 30 * 60_000;

export interface MeasuredRow {
  readonly name: string;
  readonly report: RowReport;
  readonly options: RowsOptions;
  readonly machine: Machine;
  readonly loadAverageAtEnd: number;
}

/**
 * @param list names with commas between them; all rows where it is missing.
 * @throws Error naming what there is.
 */
export function rowsNamed(list: string | undefined): readonly Row[] {
  if (list === undefined) return ROWS;
  const names = new Set(list.split(','));
  for (const name of names) {
    if (!ROWS.some((row) => row.name === name)) {
      throw new Error(`there is no row '${name}', expected some of ${ROWS.map((row) => row.name).join(',')}`);
    }
  }
  return ROWS.filter((row) => names.has(row.name));
}

/** @param onMeasured is told each row as soon as it is there: a later one that fails takes nothing back. */
export async function runRows(
  rows: readonly Row[],
  options: RowsOptions,
  onMeasured: (measured: MeasuredRow) => void,
): Promise<void> {
  assertRealDisk(options.directory);
  const rig = new Rig(options);
  try {
    for (const row of rows) {
      options.onStep(row.name);
      const machine = describeMachine(options.directory);
      const report = await withinBound(row.name, row.run(rig), timeoutOf(options));
      await rig.stopAll();
      onMeasured({ name: row.name, report, options, machine, loadAverageAtEnd: loadavg()[0]! });
    }
  } finally {
    await rig.close();
  }
}

/** A run of `sessions` has up to three loads of `durationS`. */
function timeoutOf({ sustained }: RowsOptions): number {
  return (sustained?.runs ?? 1) * (ROW_MS_MAX + 3_000 * (sustained?.durationS ?? 0));
}

async function withinBound<Result>(
  name: string,
  measuring: Promise<Result>,
  timeoutMs: number,
): Promise<Result> {
  const bound = Promise.withResolvers<never>();
  const timer = setTimeout(
    () => bound.reject(new Error(`${name} took more than ${Math.round(timeoutMs / 60_000)} minutes`)),
    timeoutMs,
  );
  try {
    return await Promise.race([measuring, bound.promise]);
  } finally {
    clearTimeout(timer);
  }
}
