/**
 * Detects whether a database file is unchanged since a node closed it. A complete copy counts as unchanged.
 *
 * The danger is a copy made while the node was still writing. It mixes old and new pages, yet may look sound.
 * To tell the two apart, a clean stop records the file's final size and modification time.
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
