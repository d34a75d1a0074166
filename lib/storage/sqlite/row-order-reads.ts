/** The two queries of table/row-order.ts. */
import type { Database } from 'better-sqlite3';
import { isPageKey } from '../../protocol/pages.ts';
import type { KeysOfRows, KeysOfRowsRequest, RowIds, RowIdsRequest } from '../table/scans.ts';
import { readAppliedState } from './schema.ts';

const IN_BOUNDS = 'FROM kv WHERE key >= CAST(? AS TEXT) AND key < CAST(? AS TEXT)';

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

export function readKeysOfRows(
  database: Database,
  { rowIds, nowMs, throughLsn }: KeysOfRowsRequest,
): KeysOfRows {
  return database.transaction(() => {
    const keys = database
      .prepare<unknown[], string>(
        'SELECT key FROM kv NOT INDEXED WHERE rowid IN (SELECT value FROM json_each(?)) ' +
          'AND lsn <= ? AND (expires_at_ms <= ?) IS NOT TRUE',
      )
      .pluck()
      .all(JSON.stringify(rowIds), throughLsn, nowMs ?? null);
    return { lsn: readAppliedState(database).lsn, keys: keys.filter((key) => !isPageKey(key)) };
  })();
}
