/** A consistent copy of the whole database as one plain file. Runs in a thread of its own. */
import type { Database } from 'better-sqlite3';
import { createHash } from 'node:crypto';
import { closeSync, existsSync, openSync, readSync, rmSync, statSync } from 'node:fs';
import { assert } from '../../base/errors.ts';
import { keepFewPages, openReader } from './sqlite-connection.ts';
import { givesSpaceBack, readAppliedRecord } from './schema.ts';
import type { ExportResult } from './store-calls.ts';

const PIECE_BYTES = 1024 * 1024;

/** Not synced. Leaves nothing behind where it fails. */
export function exportSnapshot(database: Database, path: string): ExportResult {
  copyDatabase(database, path);
  try {
    return { sizeBytes: statSync(path).size, ...describe(path) };
  } catch (error) {
    removeCopy(path);
    throw error;
  }
}

/** Not synced. Leaves nothing behind where it fails. */
export function copyDatabase(database: Database, path: string): void {
  assert(!existsSync(path), `${path} exists already`);
  try {
    // A copy belongs to this process: the next one removes what it finds.
    database.pragma('synchronous = OFF');
    keepFewPages(database);
    // Whoever makes it a table of its own gets space back from it. (To name what holds already would be a
    // write.)
    if (!givesSpaceBack(database)) database.pragma('auto_vacuum = FULL');
    // One read transaction from beginning to end: the copy is of one position.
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

/** The position is read from the copy itself: one asked for separately could be another one (litefs#167). */
function describe(path: string): Omit<ExportResult, 'sizeBytes'> {
  const copy = openReader(path);
  try {
    return readAppliedRecord(copy);
  } finally {
    copy.close();
  }
}
