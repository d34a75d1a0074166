/**
 * Maps a row (protocol/row.ts) to the columns of the table `kv`.
 *
 * The column `value` has the type TEXT, in which SQLite keeps any bytes. But reading them as text would damage
 * a binary value. So such a row has a 1 in the column `digest`, and its value is read as a BLOB.
 */
import type { WrittenRow } from '../../protocol/row.ts';

/** The SQL expression that gives a row's `Value`. */
export const VALUE_FIELD = 'CASE WHEN digest IS NULL THEN value ELSE CAST(value AS BLOB) END';
/** The column list of a SELECT that returns a `StoredRow`. */
export const ROW_FIELDS = `${VALUE_FIELD} AS value, lsn, expires_at_ms AS expiresAtMs`;
/** The column list of a SELECT that returns a `KeyedRow`. */
export const KEYED_ROW_FIELDS = `key, ${ROW_FIELDS}`;

/** The columns of an INSERT, in the order of `columnsOf`. */
export const ROW_COLUMNS = ['key', 'value', 'lsn', 'expires_at_ms', 'digest'] as const;
/** The parameters of an INSERT, one for each of `ROW_COLUMNS`. */
export const ROW_PARAMETERS = '?, CAST(? AS TEXT), ?, ?, ?';
/** The statement that inserts one row. */
export const INSERT_ROW = `INSERT INTO kv(${ROW_COLUMNS.join(', ')}) VALUES (${ROW_PARAMETERS})`;

/** SQLite binds a bigint as an integer, and stores the integer 1 in no more space than a null. */
export const BINARY_MARK = 1n;

export type RowColumns = readonly [
  key: string,
  value: WrittenRow['value'],
  lsn: number,
  expiresAtMs: number | null,
  binaryMark: typeof BINARY_MARK | null,
];

/** @param isBinary is true if the value is not UTF-8. The file must then allow binary values (schema.ts). */
export function columnsOf({ key, value, lsn, expiresAtMs }: WrittenRow, isBinary: boolean): RowColumns {
  return [key, value, lsn, expiresAtMs, isBinary ? BINARY_MARK : null];
}

/** Repairs a row that came from another thread, because a Buffer arrives there as a plain Uint8Array. */
export function receivedRow<Row extends { readonly value?: string | Uint8Array }>(row: Row): Row {
  const { value } = row;
  if (typeof value !== 'object') return row;
  return { ...row, value: Buffer.from(value.buffer, value.byteOffset, value.length) };
}
