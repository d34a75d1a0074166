/**
 * SQLite finds its WAL by the database file's name, so opening the file through a hard link hides the WAL.
 */
import { linkSync, rmSync } from 'node:fs';
import { readAppliedState } from '../format/schema.ts';
import { openReader } from '../format/sqlite-connection.ts';

/**
 * Returns the LSN in the database file itself, ignoring SQLite's WAL. It is at least that of the last
 * checkpoint. The file must not be open elsewhere.
 * @returns undefined if the LSN can't be read.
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
    // Either the link failed, or the database is unreadable. The caller checks for the latter separately.
    return undefined;
  } finally {
    remove();
  }
}
