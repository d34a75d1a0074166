/** The queries that list keys in the order of their rows. table/read/row-order.ts gives the reason. */
import type { Database } from 'better-sqlite3';
import { isPageKey } from '../../../protocol/pages.ts';
import type {
  KeysOfRows,
  KeysOfRowsRequest,
  RowIds,
  RowIdsRequest,
  StoredKeys,
  StoredKeysRequest,
} from '../../table/read/scans.ts';
import { WITHIN_BOUNDS, damagedIndex } from '../check/key-index.ts';
import { rangeWorthReading } from './row-usage-scan.ts';
import { readAppliedState } from '../format/schema.ts';

const IN_BOUNDS = `FROM kv WHERE ${WITHIN_BOUNDS}`;
/** `readStoredKeys` looks at this many rows at most. */
const SLICE_ROWS_MAX = 32_768;

/** Reads only the index of keys. */
export function readRowIds(database: Database, { bounds: { low, high }, countMax }: RowIdsRequest): RowIds {
  return database.transaction(() => {
    const end = database
      .prepare<unknown[], Buffer>(`SELECT CAST(key AS BLOB) ${IN_BOUNDS} ORDER BY key LIMIT 1 OFFSET ?`)
      .pluck()
      .get(low, high, countMax);
    const rowIds = database
      .prepare<unknown[], number>(`SELECT rowid ${IN_BOUNDS}`)
      .pluck()
      .all(low, end ?? high);
    return { rowIds: Float64Array.from(rowIds).sort(), rest: end && { low: end, high } };
  })();
}

/** The caller deletes these keys, and a flipped one may be another row's. So the index has to confirm each. */
export function readKeysOfRows(
  database: Database,
  { rowIds, nowMs, throughLsn }: KeysOfRowsRequest,
): KeysOfRows {
  return database.transaction(() => {
    const keys = database
      .prepare<unknown[], string | null>(
        'SELECT (SELECT entry.key FROM kv AS entry WHERE entry.key = kv.key AND +entry.rowid = kv.rowid) ' +
          'FROM kv NOT INDEXED WHERE rowid IN (SELECT value FROM json_each(?)) ' +
          'AND lsn <= ? AND (expires_at_ms <= ?) IS NOT TRUE',
      )
      .pluck()
      .all(JSON.stringify(rowIds), throughLsn, nowMs ?? null);
    if (!keys.every((key) => key !== null)) throw damagedIndex();
    return { lsn: readAppliedState(database).lsn, keys: keys.filter((key) => !isPageKey(key)) };
  })();
}

export function readStoredKeys(database: Database, request: StoredKeysRequest): StoredKeys {
  const { bounds, nowMs, exceptKeys, limit } = request;
  return database.transaction(() => {
    const { lsn } = readAppliedState(database);
    const rows = request.rows ?? rangeWorthReading(database, request);
    if (rows === undefined) return { lsn, keys: [], next: undefined };
    const lastOfSlice = database
      .prepare<[number], number>(
        `SELECT rowid FROM kv WHERE rowid >= ? ORDER BY rowid LIMIT 1 OFFSET ${SLICE_ROWS_MAX - 1}`,
      )
      .pluck()
      .get(rows.fromRowId);
    const throughRowId = Math.min(lastOfSlice ?? Infinity, rows.throughRowId);
    const found = database
      .prepare<unknown[], [key: string, rowId: number]>(
        `SELECT key, rowid FROM kv NOT INDEXED WHERE rowid BETWEEN ? AND ? AND ${WITHIN_BOUNDS}
        AND (expires_at_ms <= ?) IS NOT TRUE ORDER BY rowid LIMIT ?`,
      )
      .raw()
      .all(rows.fromRowId, throughRowId, bounds.low, bounds.high, nowMs ?? null, limit);
    const lastRowId = found[limit - 1]?.[1] ?? throughRowId;
    return {
      lsn,
      keys: found.map(([key]) => key).filter((key) => !isPageKey(key) && exceptKeys?.has(key) !== true),
      next: lastRowId < rows.throughRowId ? { ...rows, fromRowId: lastRowId + 1 } : undefined,
    };
  })();
}
