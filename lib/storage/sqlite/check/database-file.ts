/**
 * Verifies a database file from a peer or a backup before the node uses it. A backup is also "adopted": it
 * gets the id of the new cluster. Runs in a worker thread.
 */
import type { Database } from 'better-sqlite3';
import { ShiplogError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { scanFile } from './scan/file-scan.ts';
import { readAppliedRecord } from '../format/schema.ts';
import { assertSchema } from '../format/schema-check.ts';
import { keepFewPages, openUnchecked } from '../format/sqlite-connection.ts';
import type { AppliedRecord } from '../applied-record.ts';
import type { FileCheck } from '../store-calls.ts';

/**
 * @throws ShiplogError `data-directory-invalid` if the file is not a Shiplog database, has a newer format, or
 * is damaged.
 */
export function verifyDatabaseFile(path: string, depth: FileCheck): AppliedRecord {
  const isSound = depth !== 'schema' && scanFile(path, { comparesIndexes: depth === 'all' });
  return withFile(path, { readonly: true }, (database) =>
    isSound ? readAppliedRecord(database) : check(database, path, depth),
  );
}

/**
 * Checks only the file's header and schema.
 * @throws ShiplogError `data-directory-invalid`.
 */
export function identifyDatabaseFile(path: string): void {
  withFile(path, { readonly: true }, (database) => assertSchema(database, path));
}

/** Sets the cluster id of a verified file, and syncs it. */
export function adoptDatabaseFile(path: string, clusterId: string): AppliedRecord {
  return withFile(path, { readonly: false }, (database) => {
    // Leave WAL mode, so that a single file remains even if the backup was a copy of a live database.
    database.pragma('journal_mode = DELETE');
    database.pragma('synchronous = FULL');
    database.prepare('UPDATE applied SET cluster_id = ?').run(clusterId);
    return readAppliedRecord(database);
  });
}

/** Has SQLite judge a file that the scan did not accept. This reads the file in random order. */
function check(database: Database, path: string, depth: FileCheck): AppliedRecord {
  assertSchema(database, path);
  if (depth === 'schema') return readAppliedRecord(database);
  if (depth === 'pages') keepFewPages(database);
  const verdict = database.pragma(depth === 'all' ? 'integrity_check(1)' : 'quick_check(1)', {
    simple: true,
  }) as string;
  if (verdict !== 'ok') throw damaged(path, verdict);
  const record = readAppliedRecord(database);
  // A row that no node would have written shows damage.
  const wrong = database
    .prepare<
      [number, number, number, number],
      { lsn: number; keyBytes: number; valueBytes: number; isDeadlineWrong: number | null }
    >(
      `SELECT lsn, octet_length(key) AS keyBytes, octet_length(value) AS valueBytes, expires_at_ms NOT BETWEEN 0 AND ? AS isDeadlineWrong FROM kv
      WHERE lsn > ? OR keyBytes > ? OR valueBytes > ? OR isDeadlineWrong LIMIT 1`,
    )
    .get(Number.MAX_SAFE_INTEGER, record.lsn, LIMITS.keyBytesMax, LIMITS.valueBytesMax);
  if (wrong === undefined) return record;
  if (wrong.lsn > record.lsn) {
    throw damaged(path, `it holds a row of LSN ${wrong.lsn}, beyond its own position ${record.lsn}`);
  }
  if (wrong.isDeadlineWrong === 1) {
    throw damaged(path, `it holds a row of LSN ${wrong.lsn} with a deadline out of range`);
  }
  throw damaged(
    path,
    `it holds a key of ${wrong.keyBytes} bytes with a value of ${wrong.valueBytes}, ` +
      `allowed are ${LIMITS.keyBytesMax} and ${LIMITS.valueBytesMax}`,
  );
}

function withFile<Result>(
  path: string,
  options: { readonly readonly: boolean },
  run: (database: Database) => Result,
): Result {
  let database: Database | undefined;
  try {
    database = openUnchecked(path, options);
    return run(database);
  } catch (error) {
    const { code } = error as { readonly code?: unknown };
    const isDamage =
      code === 'SQLITE_NOTADB' || (typeof code === 'string' && code.startsWith('SQLITE_CORRUPT'));
    throw isDamage ? damaged(path, (error as Error).message) : error;
  } finally {
    database?.close();
  }
}

function damaged(path: string, what: string): ShiplogError {
  return new ShiplogError('data-directory-invalid', `${path} is damaged: ${what}`);
}
