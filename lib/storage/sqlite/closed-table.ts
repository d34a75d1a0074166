/**
 * Is a database file the one that a node closed, or a whole copy of it? A file that was copied while a node
 * wrote to it has pages of several moments, and may look sound. But a clean stop leaves a file that nobody
 * writes to any more, so its size and the time of its last change tell it from what a copy that began earlier
 * has.
 */
import { statSync } from 'node:fs';

/** Programs that copy keep the time of the last change, some not all of its digits. */
const TIME_UNITS_NS = [1n, 100n, 1_000n, 1_000_000n, 1_000_000_000n] as const;

/** Undefined while the last transactions are in a file beside it. */
export function markOfClosedTable(path: string): string | undefined {
  if ((statSync(`${path}-wal`, { throwIfNoEntry: false })?.size ?? 0) > 0) return undefined;
  const stats = statSync(path, { bigint: true, throwIfNoEntry: false });
  return stats === undefined ? undefined : `${stats.size}-${stats.mtimeNs}`;
}

/**
 * Tells a database file from one that was put in its place, for instance from a backup. Undefined where there
 * is none.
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
