/** Writes a consistent copy of the whole database as one plain file. Runs in its own thread. */
import SqliteDatabase, { type Database } from 'better-sqlite3';
import { createHash } from 'node:crypto';
import { closeSync, existsSync, openSync, readSync, rmSync, statSync } from 'node:fs';
import { assert } from '../../base/errors.ts';
import { keepFewPages, openReader } from './sqlite-connection.ts';
import { allowsRenewals, givesSpaceBack, readAppliedRecord } from './schema.ts';
import type { ExportResult } from './store-calls.ts';

const PIECE_BYTES = 1024 * 1024;

/** Writes a snapshot to `path` without syncing it, and describes it. On failure the file is removed. */
export function exportSnapshot(database: Database, path: string): ExportResult {
  copyDatabase(database, path);
  try {
    if (allowsRenewals(database)) removeRenewedValues(path);
    return { sizeBytes: statSync(path).size, ...describe(path) };
  } catch (error) {
    removeCopy(path);
    throw error;
  }
}

/** A snapshot comes without the log whose renewals need these values, and must not carry deleted data. */
function removeRenewedValues(path: string): void {
  const copy = new SqliteDatabase(path, { fileMustExist: true });
  try {
    copy.pragma('synchronous = OFF');
    copy.pragma('secure_delete = FAST');
    if (allowsRenewals(copy)) copy.exec('DELETE FROM renewed');
  } finally {
    copy.close();
  }
}

/** Copies the database to `path` without syncing it. On failure the file is removed. */
export function copyDatabase(database: Database, path: string): void {
  assert(!existsSync(path), `${path} exists already`);
  try {
    // Do not sync the copy. It need not survive a crash, because the next start removes leftover copies.
    database.pragma('synchronous = OFF');
    keepFewPages(database);
    // Enable auto-vacuum for the copy, so that the copy will shrink after deletes.
    //
    // Skip the pragma if the source database already has auto-vacuum, because the copy inherits the setting.
    // In that case the pragma would also write to the source, and so fail on this read-only connection.
    if (!givesSpaceBack(database)) database.pragma('auto_vacuum = FULL');
    // VACUUM INTO reads in a single transaction, so the copy shows the table at exactly one log position.
    database.prepare('VACUUM INTO ?').run(path);
  } catch (error) {
    removeCopy(path);
    throw error;
  }
}

export function digestFile(path: string): string {
  const hash = createHash('sha256');
  const piece = Buffer.allocUnsafe(PIECE_BYTES);
  const descriptor = openSync(path, 'r');
  try {
    for (;;) {
      const count = readSync(descriptor, piece);
      if (count === 0) break;
      hash.update(piece.subarray(0, count));
    }
  } finally {
    closeSync(descriptor);
  }
  return hash.digest('hex');
}

export function removeCopy(path: string): void {
  for (const suffix of ['', '-journal']) rmSync(path + suffix, { force: true });
}

/**
 * Reads a snapshot's log position from the finished snapshot file. Asking the live database would be wrong,
 * because it may have applied more writes since the copy was made.
 */
function describe(path: string): Omit<ExportResult, 'sizeBytes'> {
  const copy = openReader(path);
  try {
    return readAppliedRecord(copy);
  } finally {
    copy.close();
  }
}
