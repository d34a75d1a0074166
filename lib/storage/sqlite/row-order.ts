/**
 * Lists a range of keys in the order of their rows, for a bulk delete.
 *
 * Random keys are scattered over the table. In key order, each one would be read from a page of its own, and that
 * page would be rewritten for it alone. In row order, the table is read once from start to end, and the keys of one
 * page are deleted in the same transaction.
 */
import type { Database } from 'better-sqlite3';
import type { KeyBounds } from '../../protocol/key-range.ts';
import { isPageKey } from '../../protocol/pages.ts';
import type { KeyPage, RowOrderRequest } from '../table/store.ts';
import { readAppliedState } from './schema.ts';

export interface RowIdsRequest {
  readonly bounds: KeyBounds;
  readonly countMax: number;
}

export interface RowIds {
  /** The ids of the range's first keys, sorted by id. */
  readonly rowIds: Float64Array;
  /** The part of the range that is left, if any. */
  readonly rest: KeyBounds | undefined;
}

export interface KeysOfRowsRequest extends Pick<RowOrderRequest, 'nowMs' | 'throughLsn'> {
  readonly rowIds: readonly number[];
}

export interface KeysOfRows {
  readonly lsn: number;
  readonly keys: readonly string[];
}

export interface RowOrderReads {
  rowIds(request: RowIdsRequest): Promise<RowIds>;
  keysOfRows(request: KeysOfRowsRequest): Promise<KeysOfRows>;
}

/** This many row ids are sorted at a time. They take 8 MiB. */
const SORTED_ROWS_MAX = 2 ** 20;
const IN_BOUNDS = 'FROM kv WHERE key >= CAST(? AS TEXT) AND key < CAST(? AS TEXT)';

export async function* keysInRowOrder(
  reads: RowOrderReads,
  { bounds, limit, nowMs, throughLsn }: RowOrderRequest,
  countMax = SORTED_ROWS_MAX,
): AsyncGenerator<KeyPage, void> {
  for (let left: KeyBounds | undefined = bounds; left !== undefined;) {
    const { rowIds, rest }: RowIds = await reads.rowIds({ bounds: left, countMax });
    for (let start = 0; start < rowIds.length; start += limit) {
      const some = [...rowIds.subarray(start, start + limit)];
      const { lsn, keys } = await reads.keysOfRows({ rowIds: some, nowMs, throughLsn });
      const isLast = rest === undefined && start + limit >= rowIds.length;
      yield { lsn, entries: keys.map((key) => ({ key })), isLast };
    }
    left = rest;
  }
}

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

/** A key outside the range may have taken one of these row ids since. Its LSN is above `throughLsn`. */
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
