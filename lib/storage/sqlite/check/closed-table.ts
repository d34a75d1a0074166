/**
 * Detects whether a database file is unchanged since a node closed it.
 *
 * A complete copy of the closed file counts as unchanged. A copy that was made while the node was still
 * writing counts as changed. It may look sound, but can mix old and new pages.
 */
import { statSync } from 'node:fs';
import { fileMarkOf } from '../../../env/disk/file-mark.ts';

/** A tool that copies the file may round its modification time down to any of these units. */
const TIME_UNITS_NS = [1n, 100n, 1_000n, 1_000_000n, 1_000_000_000n] as const;

/**
 * Returns the file's size and modification time. Returns undefined if the file is missing, or if a non-empty
 * WAL shows that it was not closed cleanly.
 */
export function markOfClosedTable(path: string): string | undefined {
  if ((statSync(`${path}-wal`, { throwIfNoEntry: false })?.size ?? 0) > 0) return undefined;
  const stats = statSync(path, { bigint: true, throwIfNoEntry: false });
  return stats === undefined ? undefined : `${stats.size}-${stats.mtimeNs}`;
}

/**
 * Returns an identity of the file that changes if the file is replaced, for instance from a backup. Undefined
 * if the file is missing.
 */
export function markOfTableFile(path: string): string | undefined {
  const stats = statSync(path, { bigint: true, throwIfNoEntry: false });
  return stats && fileMarkOf(stats);
}

export function isAsClosed(path: string, mark: string): boolean {
  const found = markOfClosedTable(path);
  const [size, changedNs = '0'] = mark.split('-');
  if (!/^\d+$/.test(changedNs)) return false;
  const changed = BigInt(changedNs);
  return TIME_UNITS_NS.some((unit) => found === `${size}-${changed - (changed % unit)}`);
}
