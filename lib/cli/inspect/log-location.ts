/** Finds the write-ahead log in a directory that the user named. */
import type { LogPoint } from '../../protocol/epoch-history.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { readCurrent } from '../../storage/directory/data-directory.ts';
import { firstLsnOfFileName } from '../../storage/wal/segment-header.ts';

export interface LogLocation {
  readonly directory: string;
  /** The cluster's id. It is undefined if the user named a directory of segments, not a data directory. */
  readonly clusterId?: string;
  /**
   * The point where the log begins: the LSN before the first log record, and the log's checksum up to that
   * LSN. Undefined if the user named a directory of segments, not a data directory.
   */
  readonly base?: LogPoint;
}

/**
 * Locates the log in a data directory or a directory of segments.
 * @throws ShiplogError `data-directory-invalid` for any other directory, so that a missing log is never
 * reported as sound.
 */
export async function locateLog(disk: Disk, directory: string): Promise<LogLocation> {
  const current = await readCurrent(disk, directory);
  if (current !== undefined) {
    return { directory: current.generation.walDirectory, clusterId: current.clusterId, base: current.base };
  }
  const names = await disk.list(directory);
  if (names.some((name) => firstLsnOfFileName(name) !== undefined)) return { directory };
  throw new ShiplogError(
    'data-directory-invalid',
    `${directory} is neither a data directory (there is no CURRENT file in it) nor a log (there are ` +
      'no files like 00000000000000000001.wal)',
  );
}
