/** All rows, in the order in which they are measured and stand in the report. */
import { assertRealDisk } from '../machine.ts';
import { collections } from './collections.ts';
import { deployedPair } from './deployed-pair.ts';
import { failover } from './failover.ts';
import { jobLibraries } from './job-libraries.ts';
import { largeCollections } from './large-collections.ts';
import { largeStore } from './large-store.ts';
import { largeTable } from './large-table.ts';
import { largeWork } from './large-work.ts';
import { longQueues } from './long-queues.ts';
import { messages } from './messages.ts';
import { readReplicas } from './read-replicas.ts';
import { redisGateway } from './redis-gateway.ts';
import { restore } from './restore.ts';
import { Rig } from './rig.ts';
import type { Row, RowReport, RowsOptions } from './row.ts';
import { sessions } from './sessions.ts';
import { sharedKey } from './shared-key.ts';
import { singleNode } from './single-node.ts';
import { undo } from './undo.ts';
import { webPages } from './web-pages.ts';

export const ROWS: readonly Row[] = [
  webPages,
  deployedPair,
  largeStore,
  readReplicas,
  failover,
  redisGateway,
  sharedKey,
  collections,
  largeCollections,
  largeWork,
  jobLibraries,
  longQueues,
  messages,
  singleNode,
  sessions,
  largeTable,
  undo,
  restore,
];

/** Ends a row that hangs in a step without a timeout of its own. */
const ROW_MS_MAX = 30 * 60_000;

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

export async function runRow(row: Row, options: RowsOptions): Promise<RowReport> {
  assertRealDisk(options.directory);
  options.onStep(row.name);
  const rig = new Rig(options);
  try {
    // A node that has to compile the source stays slower for as long as it runs. This one fills the cache.
    if (options.warmUp) await rig.stop(await rig.serve({ dataDirectory: rig.newPath('first') }));
    return await withinBound(row.name, row.run(rig), ROW_MS_MAX + 2_000 * options.durationS);
  } finally {
    await rig.close();
  }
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
