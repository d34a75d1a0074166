/** The steps that need every row. Each has too little page cache for the table, and may read it only a few times. */
import { globSync, statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { readableBytes } from '../../../lib/base/readable-units.ts';
import { EXIT_CODES } from '../../../lib/cli/exit-codes.ts';
import type { NodeName } from '../deployed/pair-folder.ts';
import { whole } from '../markdown.ts';
import { diskBytesRead } from '../process-figures.ts';
import { until } from '../rows/rig.ts';
import { PROBE_DATABASE, probeUntil, writeAndRead } from './probe.ts';
import { foldersOf } from './sessions.ts';
import { POLL_MS, WAIT_MS_MAX } from './site.ts';
import type { StepContext } from './steps.ts';

const CACHED_SHARE = 1 / 4;
const TABLE_READS_MAX = 3;

interface Task {
  readonly label: string;
  readonly node: NodeName;
  /** The process that reads the table, or its parent if it ends with the task. */
  readonly pid: number;
  /** Sets the task off. Its time, and what clients notice of it, don't count. */
  readonly trigger?: () => Promise<void>;
  readonly run: () => Promise<unknown>;
}

export async function exportTable(context: StepContext): Promise<void> {
  const { site, keys, primary } = context;
  const file = `${site.folder}/export.ndjson`;
  const args = ['export', file, '--url', site.client(primary).url, ...site.accessFlags()];
  const run = async (): Promise<void> => {
    const { keys: count } = await site.run<{ keys: number }>(args);
    if (count < foldersOf(keys).rest.count) throw new Error(`exported only ${count} keys`);
  };
  try {
    await measure(context, { label: 'export', node: primary, pid: site.process(primary).pid, run });
  } finally {
    await rm(file, { force: true });
  }
}

export async function verifyReplica(context: StepContext): Promise<void> {
  const { site, replica, report } = context;
  await site.process(replica).stop();
  report('verify: size of the log', readableBytes(bytesOf(`${site.folder}/${replica}/data/*/wal/*`)));
  const run = async (): Promise<void> => {
    // In a long run, the node has dropped the log of the import. Its rows can then not be compared with the log.
    const { table } = await site.run<{ table: { olderCount: number } }>(
      ['verify', `${site.folder}/${replica}/data`],
      replica,
      [0, EXIT_CODES.notChecked.code],
    );
    report('verify: rows older than the log', whole(table.olderCount));
  };
  await measure(context, { label: 'verify', node: replica, pid: process.pid, run });
}

/** A new primary that finds the archive empty takes a snapshot at once. */
export async function archiveSnapshot(context: StepContext): Promise<void> {
  const { site, primary, replica } = context;
  const trigger = async (): Promise<void> => {
    await site.process(primary).kill();
    for (const path of globSync(`${site.folder}/archive/*`)) await rm(path, { recursive: true });
    await writeAndRead(await site.connectRedis(PROBE_DATABASE), 'after-failover');
  };
  const isStored = (): Promise<boolean> =>
    Promise.resolve(globSync(`${site.folder}/archive/**/manifest`).length > 0);
  const run = (): Promise<void> => until(isStored, POLL_MS, 'the archive has no snapshot', WAIT_MS_MAX);
  await measure(context, {
    label: "the archive's snapshot",
    node: replica,
    pid: site.process(replica).pid,
    trigger,
    run,
  });
}

async function measure(
  { site, time, report }: StepContext,
  { label, node, pid, trigger, run }: Task,
): Promise<void> {
  const tableBytes = bytesOf(`${site.folder}/${node}/data/*/store.sqlite`);
  using limit = site.limitCache(node, CACHED_SHARE * tableBytes);
  const bytesBefore = diskBytesRead(pid);
  await trigger?.();
  const end = new AbortController();
  const probe = probeUntil(await site.connectRedis(PROBE_DATABASE), end.signal, 'task-probe');
  await time(label, run).finally(() => end.abort());
  const { p99Ms, longestMs } = await probe;
  report(
    `${label}: a client's wait`,
    `${whole(p99Ms)} ms at the 99th percentile, ${whole(longestMs)} ms at most`,
  );
  if (limit === undefined) return;
  const readCount = (diskBytesRead(pid) - bytesBefore) / tableBytes;
  report(
    `${label}: read from the disk`,
    `${readCount.toFixed(2)} times the table of ${readableBytes(tableBytes)}`,
  );
  if (readCount > TABLE_READS_MAX) throw new Error(`read more than ${TABLE_READS_MAX} times the table`);
}

function bytesOf(pattern: string): number {
  return globSync(pattern).reduce((sum, path) => sum + statSync(path).size, 0);
}
