/** What the rows about the archive share: a node that archives, and timed commands. */
import { execFile } from 'node:child_process';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { LAUNCHER } from '../../support/program.ts';
import { durableLsn, lsnOf, statusOf } from './node-status.ts';
import { until } from './rig.ts';
import type { RowsOptions } from './row.ts';

const POLL_MS = 100;
/** The archive of a large table may need this long to catch up with an import. */
const ARCHIVING_MS_MAX = 5 * 60_000;

/** Returns the flags of `shiplog serve` for an archive in a directory. */
export function archiveFlags(directory: string, { archiveIntervalMs }: RowsOptions): readonly string[] {
  const interval =
    archiveIntervalMs === undefined ? [] : ['--archive-interval-ms', String(archiveIntervalMs)];
  return ['--archive', pathToFileURL(directory).href, ...interval];
}

/** Resolves when the archive can restore every write that the node has now. */
export async function untilArchived(url: string): Promise<void> {
  const lsn = await durableLsn(url);
  const isArchived = async (): Promise<boolean> => {
    const { archive } = await statusOf(url);
    if (archive?.error != null) throw new Error(`the archive of ${url} failed: ${archive.error}`);
    return archive?.position != null && lsnOf(archive.position) >= lsn;
  };
  await until(isArchived, POLL_MS, `the archive of ${url} lacks LSN ${lsn}`, ARCHIVING_MS_MAX);
}

/**
 * Runs `shiplog` with `--json`, and measures the time from its start to its exit.
 * @throws Error if the command fails.
 */
export async function timeCommand(
  args: readonly string[],
): Promise<{ readonly result: unknown; readonly tookS: number }> {
  const startMs = performance.now();
  const { stdout } = await promisify(execFile)(LAUNCHER, [...args, '--json']);
  return { result: JSON.parse(stdout), tookS: (performance.now() - startMs) / 1_000 };
}
