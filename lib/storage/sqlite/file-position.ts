/**
 * What a database file holds by itself. SQLite finds the newer transactions by the name of the file, so a
 * second name hides them.
 */
import { linkSync, rmSync } from 'node:fs';
import { readAppliedState } from './schema.ts';
import { openReader } from './sqlite-connection.ts';

/**
 * @returns the LSN of the last checkpoint, or a later one; undefined where that can't be found out. Nobody
 * may have the file open.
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
    // Some file systems have no second names. A file that can't be read is found by others.
    return undefined;
  } finally {
    remove();
  }
}
