/**
 * Writes a consistent copy of the whole database as one plain file. Runs in its own thread, in the steps that
 * snapshot-run.ts asks for.
 *
 * `VACUUM INTO` makes a compact copy, but reads each index in key order, which in a large file is a random
 * order. So the snapshot of a large table is a copy of its pages, from which the deleted data is then erased.
 * If those pages prove to be largely empty, as after values have shrunk, the table is vacuumed after all.
 */
import SqliteDatabase, { type Database } from 'better-sqlite3';
import { closeSync, openSync, rmSync, statSync, writeFileSync, writeSync } from 'node:fs';
import { MIB } from '../../../base/limits.ts';
import { checkRecordCount } from '../write/idempotency-table.ts';
import { keepFewPages, openReader } from '../format/sqlite-connection.ts';
import { isCompact, scanFile } from '../check/scan/file-scan.ts';
import { checkEpochs, readAppliedRecord, tableBytesOf } from '../format/schema.ts';
import { TRAILER_BYTES } from './snapshot-trailer.ts';
import { checkWholeTable } from '../check/table-scan.ts';
import type { ExportResult } from '../store-calls.ts';

/** A smaller table is vacuumed: at 14 MB that took 40 ms of CPU time, and the scan of its pages alone 104 ms. */
export const PAGE_COPY_BYTES_MIN = 32 * MIB;
/** The value of `PRAGMA auto_vacuum` in incremental mode. */
const INCREMENTAL = 2;
/** These two bytes of a file's header are 2 in WAL mode, and 1 otherwise. */
const JOURNAL_MODE_OFFSET = 18;
const FILE_MODE = 0o644;
/** Random inserts leave up to a third of a B-tree empty, which is no reason for the slow vacuum. */
const SLACK_SHARE_MAX = 0.4;

/**
 * Copies the pages of a large table to `path`, which need not be durable, and describes the copy. `scanCopy` must follow.
 * @returns undefined if the table is small, largely empty, or can't be copied. `vacuumCopy` then does without the
 * damaged part or with less space, or else reports the error.
 */
export async function copyPages(database: Database, path: string): Promise<ExportResult | undefined> {
  checkRecordCount(database);
  if (tableBytesOf(database) < PAGE_COPY_BYTES_MIN) return undefined;
  empty(path);
  try {
    await backUp(database, path);
    leaveWalMode(path);
    removeSurplus(path);
    if (!isCompact(path, SLACK_SHARE_MAX)) return undefined;
    return { ...checkAndDescribe(path, checkEpochs), isScanned: true };
  } catch (error) {
    if (error instanceof SqliteDatabase.SqliteError) return undefined;
    throw error;
  }
}

/**
 * Checks the pages, rows and indexes of a copy, and erases its deleted data. Returns false if `vacuumCopy` must follow.
 * @throws DamagedRowError
 */
export function scanCopy(path: string, onProgress: (finalBytes: number) => void): boolean {
  return scanFile(path, { comparesIndexes: true, checksRows: true, erasesUnused: true, onProgress });
}

/**
 * Replaces whatever is at `path` with a compact copy, and describes it.
 * @throws DamagedRowError, DamagedTableError. A vacuum takes damaged rows and index entries along.
 */
export function vacuumCopy(database: Database, path: string): ExportResult {
  empty(path);
  vacuumInto(database, path);
  removeSurplus(path);
  return { ...checkAndDescribe(path, checkWholeTable), isScanned: false };
}

/** The file must stay the same one, because `flushingCopy` holds it open. A failed backup removes a new file. */
function empty(path: string): void {
  rmSync(`${path}-journal`, { force: true });
  writeFileSync(path, '', { mode: FILE_MODE });
}

function pageCountOf(database: Database): number {
  return database.pragma('page_count', { simple: true }) as number;
}

async function backUp(database: Database, path: string): Promise<void> {
  keepFewPages(database);
  // Within one read transaction, the copy shows one log position, and no write makes it start over.
  database.exec('BEGIN');
  try {
    const pageCount = pageCountOf(database);
    await database.backup(path, { progress: () => pageCount });
  } finally {
    if (database.inTransaction) database.exec('ROLLBACK');
  }
}

/** The pragma for this would first create a WAL and its shared memory beside the copy. */
function leaveWalMode(path: string): void {
  const descriptor = openSync(path, 'r+');
  try {
    writeSync(descriptor, Uint8Array.of(1, 1), 0, 2, JOURNAL_MODE_OFFSET);
  } finally {
    closeSync(descriptor);
  }
}

/** Removes the free pages and the renewed values. Only the log needs those values, and they may be deleted data. */
function removeSurplus(path: string): void {
  const copy = new SqliteDatabase(path, { fileMustExist: true });
  try {
    copy.pragma('synchronous = OFF');
    copy.pragma('secure_delete = FAST');
    copy.exec('DELETE FROM renewed');
    // The writer pauses auto-vacuum while it has many pages to release.
    if (copy.pragma('auto_vacuum', { simple: true }) === INCREMENTAL) copy.pragma('auto_vacuum = FULL');
  } finally {
    copy.close();
  }
}

function vacuumInto(database: Database, path: string): void {
  // The copy need not survive a crash, because the next start removes leftover copies.
  database.pragma('synchronous = OFF');
  keepFewPages(database);
  // VACUUM INTO reads in a single transaction, so the copy shows the table at exactly one log position.
  database.prepare('VACUUM INTO ?').run(path);
}

/**
 * Reads the position from the copy, because the live database may have applied more writes since. The size includes
 * the trailer, which is appended while the pages are already being sent.
 */
function checkAndDescribe(path: string, check: (copy: Database) => void): Omit<ExportResult, 'isScanned'> {
  const copy = openReader(path);
  try {
    keepFewPages(copy);
    check(copy);
    return { ...readAppliedRecord(copy), sizeBytes: statSync(path).size + TRAILER_BYTES };
  } finally {
    copy.close();
  }
}
