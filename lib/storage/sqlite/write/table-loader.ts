/** Builds a new database from rows. It works in the calling thread, so it is for tools and not for nodes. */
import type { Database, Statement } from 'better-sqlite3';
import { messageOf } from '../../../base/errors.ts';
import { type StoredRow, digestOfRow } from '../../../protocol/row.ts';
import { isPageKeyAt } from '../../../protocol/pages.ts';
import type { AppliedState } from '../../table/store.ts';
import {
  DEFAULT_IDEMPOTENCY_BOUNDS,
  IdempotencyTable,
  type LoggedIdempotencyRecord,
} from './idempotency-table.ts';
import { ExpiryBlocks } from '../format/expiry-blocks.ts';
import { indexPages, replaceEpochs } from '../format/schema.ts';
import { sqliteCodeOf } from '../format/sqlite-code.ts';
import { openUnchecked } from '../format/sqlite-connection.ts';
import { createSqliteDatabase } from '../sqlite-store.ts';
import { errorOf } from '../store-thread.ts';
import { checksumOf, hashedValueOf } from '../format/row-checksum.ts';
import { ROW_COLUMNS } from '../format/row-columns.ts';

export interface LoadedRow extends Omit<StoredRow, 'value'> {
  readonly key: Buffer;
  readonly value: Buffer;
  /** True if the value is not UTF-8. */
  readonly isBinary: boolean;
}

export interface LoadedRecords {
  readonly records: readonly LoggedIdempotencyRecord[];
  /** The time from which their age counts. */
  readonly wallMs: number;
}

/** One SQL statement inserts this many rows, which saves most of the overhead of calling SQLite. */
const ROWS_PER_STATEMENT = 32;

/**
 * Creates a synced database that holds `state` and the given rows. The caller syncs the directory. After a
 * failure or a crash the file is useless, and the caller must remove it.
 * @param pages the rows, fastest in the order of their keys' bytes.
 * @returns the number of rows.
 * @throws ShiplogError `store-failed`, `disk-full`; the errors of `pages`.
 */
export async function loadTable(
  path: string,
  state: AppliedState,
  pages: AsyncIterable<readonly LoadedRow[]>,
  idempotencyRecords: AsyncIterable<LoadedRecords> | readonly LoadedRecords[] = [],
): Promise<number> {
  createSqliteDatabase(path, state);
  const database = openUnchecked(path, { readonly: false });
  try {
    const loader = inSqlite(path, () => new TableLoader(database));
    for await (const rows of pages) inSqlite(path, () => loader.add(rows));
    inSqlite(path, () => loader.endRows(state));
    const table = new IdempotencyTable(database, DEFAULT_IDEMPOTENCY_BOUNDS);
    for await (const { records, wallMs } of idempotencyRecords) {
      inSqlite(path, () => table.write(records, wallMs, { count: () => {} }));
    }
    inSqlite(path, () => database.exec('COMMIT'));
    return loader.rowCount;
  } finally {
    database.close();
  }
}

class TableLoader {
  rowCount = 0;
  readonly #database: Database;
  readonly #insertOne: Statement;
  readonly #insertMany: Statement;
  readonly #expiryBlocks: ExpiryBlocks;
  #hasPage = false;

  constructor(database: Database) {
    this.#database = database;
    // The file is new, so its journal holds only the few pages of the schema.
    database.pragma('journal_mode = MEMORY');
    database.pragma('synchronous = FULL');
    this.#insertOne = database.prepare(insertOf(1));
    this.#insertMany = database.prepare(insertOf(ROWS_PER_STATEMENT));
    this.#expiryBlocks = new ExpiryBlocks(database);
    database.exec('BEGIN IMMEDIATE');
  }

  add(rows: readonly LoadedRow[]): void {
    const deadlines = [];
    let values: unknown[] = [];
    for (const { key, value, lsn, expiresAtMs, isBinary } of rows) {
      // SQLite numbers the rows of an empty table from 1.
      this.rowCount += 1;
      if (expiresAtMs !== null) deadlines.push(expiresAtMs, this.rowCount);
      this.#hasPage ||= isPageKeyAt(key, 0, key.length);
      const hashed = { key: key.toString(), value: hashedValueOf(value, isBinary), lsn, expiresAtMs };
      values.push(key, value, lsn, expiresAtMs, checksumOf(digestOfRow(hashed), isBinary));
      if (values.length < ROWS_PER_STATEMENT * ROW_COLUMNS.length) continue;
      this.#insertMany.run(values);
      values = [];
    }
    while (values.length > 0) this.#insertOne.run(values.splice(0, ROW_COLUMNS.length));
    this.#expiryBlocks.lower(deadlines);
  }

  endRows({ lsn, chain, history }: AppliedState): void {
    if (this.#hasPage) indexPages(this.#database);
    this.#database.prepare('UPDATE applied SET lsn = ?, chain = ?').run(lsn, chain);
    replaceEpochs(this.#database, history.epochs);
  }
}

function insertOf(rowCount: number): string {
  const rows = Array.from({ length: rowCount }, () => '(CAST(? AS TEXT), CAST(? AS TEXT), ?, ?, ?)');
  return `INSERT OR FAIL INTO kv(${ROW_COLUMNS.join(', ')}) VALUES ${rows.join(', ')}`;
}

function inSqlite<Result>(path: string, run: () => Result): Result {
  try {
    return run();
  } catch (error) {
    throw errorOf(sqliteCodeOf(error, path), `can't write to ${path}: ${messageOf(error)}`, error);
  }
}
