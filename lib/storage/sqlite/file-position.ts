/**
 * Reads the position of a database file without its WAL. SQLite finds the WAL by the file's name, so opening
 * the file through a hard link hides the WAL.
 */
import { linkSync, rmSync } from 'node:fs';
import { readAppliedState } from './schema.ts';
import { openReader } from './sqlite-connection.ts';

/**
 * Returns the LSN of the last checkpoint or a later one, or undefined if it can't be read. The file must not
 * be open elsewhere.
 */
export function lsnOfFileAlone(path: string): number | undefined {
  const alone = `${path}.alone`;
  const remove = (): void => {
    for (const suffix of ['', '-wal', '-shm']) rmSync(alone + suffix, { force: true });
  };
  remove();
  try {
    linkSync(path, alone);
    const database = openReader(alone);
    try {
      return readAppliedState(database).lsn;
    } finally {
      database.close();
    }
  } catch {
    // The LSN is unknown, which is no error here. Either the file system has no hard links, or the file is
    // unreadable, which other checks report.
    return undefined;
  } finally {
    remove();
  }
}
