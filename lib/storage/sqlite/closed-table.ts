/**
 * Detects whether a database file is the one that a node closed, or a complete copy of it. A file that was
 * copied while the node wrote to it mixes pages from several moments, and may still look sound. After a clean
 * stop the file no longer changes, so its size and modification time distinguish it from such a copy.
 */
import { statSync } from 'node:fs';

/** Copy tools preserve the modification time, but some round it down to one of these units. */
const TIME_UNITS_NS = [1n, 100n, 1_000n, 1_000_000n, 1_000_000_000n] as const;

/** Returns the file's size and modification time. Undefined if it is missing or its WAL is not empty. */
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
  return stats && (stats.birthtimeNs > 0n ? `born-${stats.birthtimeNs}` : `inode-${stats.ino}`);
}

export function isAsClosed(path: string, mark: string): boolean {
  const found = markOfClosedTable(path);
  const [size, changedNs = '0'] = mark.split('-');
  if (!/^\d+$/.test(changedNs)) return false;
  const changed = BigInt(changedNs);
  return TIME_UNITS_NS.some((unit) => found === `${size}-${changed - (changed % unit)}`);
}
