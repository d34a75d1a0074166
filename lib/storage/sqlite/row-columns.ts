/**
 * Maps a row (protocol/row.ts) to the columns of the table `kv`.
 *
 * The column `value` has the type TEXT, in which SQLite keeps any bytes. But reading them as text would damage
 * a binary value. So such a row has a 1 in the column `digest`, and its value is read as a BLOB.
 */
import type { Database } from 'better-sqlite3';
import type { KeyedRow, WrittenRow } from '../../protocol/row.ts';

/** The SQL expression that gives a row's `Value`. */
export const VALUE_FIELD = 'CASE WHEN digest IS NULL THEN value ELSE CAST(value AS BLOB) END';
const NUMBER_FIELDS = 'lsn, expires_at_ms AS expiresAtMs';
/** The column list of a SELECT that returns a `StoredRow`. */
export const ROW_FIELDS = `${VALUE_FIELD} AS value, ${NUMBER_FIELDS}`;
/** The column list of a SELECT that returns a `KeyedRow`. */
export const KEYED_ROW_FIELDS = `key, ${ROW_FIELDS}`;
/** Those columns as an array, which is cheaper to build and to send to another thread. */
export type RowTuple = readonly [
  key: string,
  value: KeyedRow['value'],
  lsn: number,
  expiresAtMs: number | null,
];

/** These columns are read faster than `ROW_FIELDS`, but only suit a SELECT with the condition `IS_TEXT_ROW`. */
export const TEXT_ROW_FIELDS = `value, ${NUMBER_FIELDS}`;
export const IS_TEXT_ROW = 'digest IS NULL';

/** The SQL expression for the bytes of a row's key and value. SQLite need not read the value for it. */
export const BYTES_FIELD = 'octet_length(key) + octet_length(value)';

/** The columns of an INSERT. */
export const ROW_COLUMNS = ['key', 'value', 'lsn', 'expires_at_ms', 'digest'] as const;
export const BINARY_MARK = 1;

/**
 * Returns the SQL expressions for `ROW_COLUMNS`, which take `RowParameters`. The mark is a constant, because
 * one more parameter would slow down every write.
 */
export function rowValuesOf(isBinary: boolean): string {
  return `?, CAST(? AS TEXT), ?, ?, ${isBinary ? BINARY_MARK : 'NULL'}`;
}

export type RowParameters = readonly [
  key: string,
  value: WrittenRow['value'],
  lsn: number,
  expiresAtMs: number | null,
];
export const ROW_PARAMETER_COUNT: RowParameters['length'] = 4;

export function parametersOf({ key, value, lsn, expiresAtMs }: WrittenRow): RowParameters {
  return [key, value, lsn, expiresAtMs];
}

export function prepareRowInsert(database: Database): (row: KeyedRow) => void {
  const insert = `INSERT INTO kv(${ROW_COLUMNS.join(', ')}) VALUES`;
  const ofText = database.prepare(`${insert} (${rowValuesOf(false)})`);
  const ofBinary = database.prepare(`${insert} (${rowValuesOf(true)})`);
  return (row) => void (typeof row.value === 'string' ? ofText : ofBinary).run(parametersOf(row));
}

/** Repairs a row that came from another thread, because a Buffer arrives there as a plain Uint8Array. */
export function receivedRow<Row extends { readonly value?: string | Uint8Array }>(row: Row): Row {
  const { value } = row;
  if (typeof value !== 'object') return row;
  return { ...row, value: Buffer.from(value.buffer, value.byteOffset, value.length) };
}
