/**
 * The code of an error that SQLite reported, or the system beside it.
 *
 * SQLite says FULL for ENOSPC only. A used-up quota (EDQUOT) looks like a broken disk, and better-sqlite3
 * does not pass on what the system said. So a small file beside the database is written: its error tells the
 * two apart.
 */
import { closeSync, fsyncSync, openSync, rmSync, writeSync } from 'node:fs';
import { dirname } from 'node:path';
import { isOutOfSpace, systemCodeOf } from '../../env/system-error.ts';

/** With these SQLite reports that it could not make, write or cut a file, for whatever reason. */
const CODES_WITHOUT_REASON: readonly unknown[] = [
  'SQLITE_IOERR_WRITE',
  'SQLITE_IOERR_TRUNCATE',
  'SQLITE_CANTOPEN',
];

/** More than the one page that SQLite found no room for. */
const PROBE = Buffer.alloc(64 * 1024);

/**
 * @param path of the file that was to be written.
 * @returns `SQLITE_FULL` also where a quota is used up.
 */
export function sqliteCodeOf(error: unknown, path: string): string {
  const code: unknown = systemCodeOf(error as NodeJS.ErrnoException);
  if (CODES_WITHOUT_REASON.includes(code) && isWithoutSpace(dirname(path))) return 'SQLITE_FULL';
  return typeof code === 'string' ? code : 'unknown';
}

function isWithoutSpace(directory: string): boolean {
  const path = `${directory}/space-probe`;
  let file: number | undefined;
  try {
    file = openSync(path, 'w', 0o600);
    rmSync(path);
    // The first of these may take a part.
    for (let at = 0; at < PROBE.length;) at += writeSync(file, PROBE, at, PROBE.length - at, at);
    fsyncSync(file);
    return false;
  } catch (error) {
    return isOutOfSpace(error as NodeJS.ErrnoException);
  } finally {
    if (file !== undefined) closeSync(file);
  }
}
