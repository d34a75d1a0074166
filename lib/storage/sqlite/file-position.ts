/**
 * Reads the log position of a database file while ignoring SQLite's WAL. SQLite finds the WAL by the file's
 * name. Opening the file under another name, through a hard link, therefore hides the WAL.
 */
import { linkSync, rmSync } from 'node:fs';
import { readAppliedState } from './schema.ts';
import { openReader } from './sqlite-connection.ts';

/**
 * Returns the LSN stored in the database file itself, ignoring newer transactions in SQLite's WAL. This is at
 * least the LSN of the last checkpoint. The file must not be open elsewhere.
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
    // Either the file system has no hard links, or the database is unreadable. Do not throw: other checks
    // report an unreadable database.
    return undefined;
  } finally {
    remove();
  }
}
