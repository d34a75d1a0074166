/**
 * Maps a row (protocol/row.ts) to the columns of the table `kv`.
 *
 * The column `value` has the type TEXT, in which SQLite keeps any bytes. But reading them as text would damage
 * a binary value. So the column `digest` marks such a row (see row-checksum.ts), and its value is read as a BLOB.
 */
import type { Database } from 'better-sqlite3';
import type { KeyedRow, WrittenRow } from '../../../protocol/row.ts';
import { DamagedRowError } from '../../table/check/table-damage.ts';
import { checkRow, checksumOfRow, marksBinary } from './row-checksum.ts';

/** The SQL expression that gives a row's `Value`. */
export const VALUE_FIELD = 'CASE WHEN digest & 1 THEN CAST(value AS BLOB) ELSE value END';
/** The column list of a SELECT that returns a `StoredRow`. */
const ROW_FIELDS = `${VALUE_FIELD} AS value, lsn, expires_at_ms AS expiresAtMs`;
/** The column list of a SELECT that returns a `KeyedRow`. */
export const KEYED_ROW_FIELDS = `key, ${ROW_FIELDS}`;
/** Those columns as an array, which is cheaper to build and to send to another thread. */
export type RowTuple = readonly [
  key: string,
  value: KeyedRow['value'],
  lsn: number,
  expiresAtMs: number | null,
];

/** The column list of a SELECT that returns an `UncheckedRow` as an array. Further columns may follow. */
export const UNCHECKED_FIELDS = `${VALUE_FIELD}, lsn, expires_at_ms, digest`;
export type UncheckedRow<More extends unknown[] = []> = readonly [
  value: KeyedRow['value'],
  lsn: number,
  expiresAtMs: number | null,
  checksum: number,
  ...More,
];

/** @throws DamagedRowError */
export function checkedRow(key: string, columns: UncheckedRow<unknown[]>): KeyedRow {
  const row = { key, value: columns[0], lsn: columns[1], expiresAtMs: columns[2] };
  checkedDigest(row, columns[3]);
  return row;
}

/**
 * Works like `checkRow` for the result of `VALUE_FIELD`. One bit tells SQLite's text from its bytes, and a long
 * value has the same digest as either.
 */
export function checkedDigest(row: KeyedRow, checksum: number): number {
  const hasItsType = marksBinary(checksum) ? Buffer.isBuffer(row.value) : typeof row.value === 'string';
  if (!hasItsType) throw new DamagedRowError(row.key);
  return checkRow(row, checksum);
}

/** The SQL expression for the bytes of a row's key and value. SQLite need not read the value for it. */
export const BYTES_FIELD = 'octet_length(key) + octet_length(value)';

/** The columns of an INSERT. */
export const ROW_COLUMNS = ['key', 'value', 'lsn', 'expires_at_ms', 'digest'] as const;
/** The SQL expressions for `ROW_COLUMNS`, which take `RowParameters`. */
export const ROW_VALUES = '?, CAST(? AS TEXT), ?, ?, ?';

export type RowParameters = readonly [
  key: string,
  value: WrittenRow['value'],
  lsn: number,
  expiresAtMs: number | null,
  checksum: number | null,
];

/** @param checksum null for a row that is known to be damaged. */
export function parametersOf(
  { key, value, lsn, expiresAtMs }: WrittenRow,
  checksum: number | null,
): RowParameters {
  return [key, value, lsn, expiresAtMs, checksum];
}

export function prepareRowInsert(database: Database): (row: KeyedRow) => void {
  const insert = database.prepare(`INSERT INTO kv(${ROW_COLUMNS.join(', ')}) VALUES (${ROW_VALUES})`);
  return (row) => void insert.run(parametersOf(row, checksumOfRow(row)));
}

/** Repairs a row that came from another thread, because a Buffer arrives there as a plain Uint8Array. */
export function receivedRow<Row extends { readonly value?: string | Uint8Array }>(row: Row): Row {
  const { value } = row;
  if (typeof value !== 'object') return row;
  return { ...row, value: Buffer.from(value.buffer, value.byteOffset, value.length) };
}
