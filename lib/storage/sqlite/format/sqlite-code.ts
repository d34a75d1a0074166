/**
 * Finds the error code for a failed SQLite call, and recognises an exhausted disk quota.
 *
 * SQLite reports `SQLITE_FULL` only for a full disk (ENOSPC). For an exhausted quota (EDQUOT) it reports the
 * same errors as for a broken disk, and better-sqlite3 hides the system's error code. So this module writes a
 * small test file beside the database, to see whether space is the problem.
 */
import { closeSync, fsyncSync, openSync, rmSync, writeSync } from 'node:fs';
import { dirname } from 'node:path';
import { isOutOfSpace, systemCodeOf } from '../../../env/system-error.ts';

/** These errors do not say why a file can't be created, written or truncated, so it may lack space. */
const CODES_WITHOUT_REASON: readonly unknown[] = [
  'SQLITE_IOERR_WRITE',
  'SQLITE_IOERR_TRUNCATE',
  'SQLITE_CANTOPEN',
];

/** This is larger than a page. So if SQLite had no space for a page, the test write fails too. */
const PROBE = Buffer.alloc(64 * 1024);

/**
 * Reports an exhausted quota as `SQLITE_FULL`, like a full disk.
 * @param path the file that SQLite was writing.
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
    // On a full disk, one write may be partial, and only the next one fails.
    for (let at = 0; at < PROBE.length;) at += writeSync(file, PROBE, at, PROBE.length - at, at);
    fsyncSync(file);
    return false;
  } catch (error) {
    return isOutOfSpace(error as NodeJS.ErrnoException);
  } finally {
    if (file !== undefined) closeSync(file);
  }
}
