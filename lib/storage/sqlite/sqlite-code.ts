/**
 * Finds the error code for a failed SQLite call, and recognises an exhausted disk quota.
 *
 * SQLite reports FULL only for ENOSPC. An exhausted quota (EDQUOT) looks like a broken disk, and
 * better-sqlite3 hides the system's error. Writing a small probe file beside the database distinguishes the
 * two.
 */
import { closeSync, fsyncSync, openSync, rmSync, writeSync } from 'node:fs';
import { dirname } from 'node:path';
import { isOutOfSpace, systemCodeOf } from '../../env/system-error.ts';

/** SQLite reports these codes if it can't create, write or truncate a file, whatever the reason. */
const CODES_WITHOUT_REASON: readonly unknown[] = [
  'SQLITE_IOERR_WRITE',
  'SQLITE_IOERR_TRUNCATE',
  'SQLITE_CANTOPEN',
];

/**
 * The bytes for a test write, which shows whether the disk or the quota is exhausted. The test writes more
 * than the single page that SQLite failed to write, so it can't succeed where that page did not fit.
 */
const PROBE = Buffer.alloc(64 * 1024);

/**
 * @param path the file that SQLite was writing.
 * @returns the error's code; `SQLITE_FULL` also for an exhausted quota.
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
    // Keep writing until all bytes are out. On a full disk one write may be partial, and only the next one
    // fails.
    for (let at = 0; at < PROBE.length;) at += writeSync(file, PROBE, at, PROBE.length - at, at);
    fsyncSync(file);
    return false;
  } catch (error) {
    return isOutOfSpace(error as NodeJS.ErrnoException);
  } finally {
    if (file !== undefined) closeSync(file);
  }
}
