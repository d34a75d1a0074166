/**
 * Computes the digest of table/check/table-digest.ts, which takes the rows in key order.
 *
 * The digest is of the rows as the index finds them, so that it shows damage to either. Sorted rows serve in their
 * place if the index has the same keys and row ids, and if the disk has room for the sort.
 */
import type { Database } from 'better-sqlite3';
import { readdirSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { threadId } from 'node:worker_threads';
import { crc32 } from 'node:zlib';
import { isDiskFull, isShiplogError } from '../../../base/errors.ts';
import { freeBytesBeside } from '../../../env/disk/free-bytes.ts';
import { SystemError } from '../../../env/system-error.ts';
import { DamageSearch } from '../../../protocol/damage-search.ts';
import { readRowRecord } from '../../table/read/row-record.ts';
import type { TableDigest } from '../../table/store.ts';
import { TableDigester } from '../../table/check/table-digest.ts';
import { tableBytesOf } from '../format/schema.ts';
import { SPARE_BYTES, sortRows } from '../copy/sorted-rows.ts';

type RowsDigest = Omit<TableDigest, 'lsn' | 'chain'>;

const SORT_SUFFIX = '.sort-';

/**
 * The connection must be in a transaction.
 * @param checkWanted is called for each row, and throws to give up.
 */
export async function digestRows(database: Database, checkWanted: () => void): Promise<RowsDigest> {
  const sorts = freeBytesBeside(database.name) >= tableBytesOf(database) + SPARE_BYTES;
  try {
    const digest = sorts ? await digestBySorting(database, checkWanted) : undefined;
    if (digest !== undefined) return digest;
  } catch (error) {
    const isOfSortFile =
      isDiskFull(error) || error instanceof SystemError || isShiplogError(error, 'store-failed');
    if (!isOfSortFile) throw error;
  }
  return digestByIndex(database, checkWanted);
}

/** A sort's file loses its name at once, but a crash may come in between. */
export function removeSortFiles(databasePath: string): void {
  const directory = dirname(databasePath);
  for (const name of readdirSync(directory)) {
    if (name.startsWith(basename(databasePath) + SORT_SUFFIX)) rmSync(join(directory, name), { force: true });
  }
}

/** Returns undefined if the index does not match the rows. */
async function digestBySorting(database: Database, checkWanted: () => void): Promise<RowsDigest | undefined> {
  let entrySum = 0;
  const addEntry = (sign: number, key: Buffer | string, rowId: number): void => {
    checkWanted();
    entrySum = (entrySum + sign * crc32(key, rowId >>> 0)) | 0;
  };
  const sorted = await sortRows(database, {
    path: `${database.name}${SORT_SUFFIX}${threadId}`,
    onRow: (key, rowId) => addEntry(1, key, rowId),
  });
  await using sort = sorted.sort;
  const entries = database.prepare<[], [string, number]>('SELECT key, rowid FROM kv ORDER BY key').raw();
  for (const [key, rowId] of entries.iterate()) addEntry(-1, key, rowId);
  if (entrySum !== 0) return undefined;
  const digest = new RowDigester();
  for await (const records of sort.sorted()) {
    checkWanted();
    for (const record of records) digest.add(readRowRecord(record));
  }
  return digest.finish();
}

export function digestByIndex(database: Database, checkWanted: () => void): RowsDigest {
  const digest = new RowDigester();
  const rows = database.prepare<[], [Buffer, Buffer, number, number | null]>(
    'SELECT CAST(key AS BLOB), CAST(value AS BLOB), lsn, expires_at_ms FROM kv ORDER BY key',
  );
  for (const [key, value, lsn, expiresAtMs] of rows.raw().iterate()) {
    checkWanted();
    digest.add({ key, value, lsn, expiresAtMs });
  }
  return digest.finish();
}

class RowDigester {
  readonly #digester = new TableDigester();
  readonly #search = new DamageSearch();

  add(row: { key: Buffer; value: Buffer; lsn: number; expiresAtMs: number | null }): void {
    this.#digester.add(row.key, row.value, row);
    this.#search.add(row.key, row.value);
  }

  finish(): RowsDigest {
    const damagedCollections = this.#search.finish();
    return { ...this.#digester.finish(), ...(damagedCollections && { damagedCollections }) };
  }
}
