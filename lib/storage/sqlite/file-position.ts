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
    // The LSN is unknown: either the hard link to the database could not be created, or the database is
    // unreadable. Do not throw, because the caller checks for an unreadable database separately.
    return undefined;
  } finally {
    remove();
  }
}
