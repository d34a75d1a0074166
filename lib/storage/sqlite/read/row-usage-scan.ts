/** Reads the slices of table/read/row-usage.ts. */
import type { Database } from 'better-sqlite3';
import { MIB } from '../../../base/limits.ts';
import { isPageKey } from '../../../protocol/pages.ts';
import {
  type RowRange,
  RowUsage,
  type RowUsageRequest,
  type RowUsageSlice,
} from '../../table/read/row-usage.ts';
import type { SizedRow } from '../../table/read/usage-slice.ts';
import { WITHIN_BOUNDS } from '../check/key-index.ts';
import { BYTES_FIELD } from '../format/row-columns.ts';

const SLICE_ROWS_MAX = 2_048;
const SLICE_BYTES_MAX = 4 * MIB;
/** The whole table is read only if the prefix has `SAMPLED_MATCHES_MIN` of this many evenly spread rows. */
const SAMPLE_COUNT = 64;
const SAMPLED_MATCHES_MIN = 4;

/** Returns undefined in place of the first slice if too few rows have the prefix. */
export function readRowUsageSlice(database: Database, request: RowUsageRequest): RowUsageSlice | undefined {
  const range = request.rows ?? rangeWorthReading(database, request);
  if (range === undefined) return undefined;
  const { bounds, prefix, nowMs } = request;
  const isLive = (expiresAtMs: number | null): boolean => expiresAtMs === null || expiresAtMs > nowMs;
  const lastOfSlice = database
    .prepare<[number], number>(
      `SELECT rowid FROM kv WHERE rowid >= ? ORDER BY rowid LIMIT 1 OFFSET ${SLICE_ROWS_MAX - 1}`,
    )
    .pluck()
    .get(range.fromRowId);
  let lastRowId = Math.min(lastOfSlice ?? Infinity, range.throughRowId);
  const rows = database.prepare<unknown[], readonly [...SizedRow, rowId: number]>(
    `SELECT key, ${BYTES_FIELD}, expires_at_ms, rowid FROM kv NOT INDEXED
    WHERE rowid BETWEEN ? AND ? AND ${WITHIN_BOUNDS} ORDER BY rowid`,
  );
  const usage = new RowUsage();
  let bytesRead = 0;
  for (const [key, bytes, expiresAtMs, rowId] of rows
    .raw()
    .iterate(range.fromRowId, lastRowId, bounds.low, bounds.high)) {
    if (isLive(expiresAtMs)) usage.addRow(key, bytes, expiresAtMs === null, request);
    bytesRead += bytes;
    if (bytesRead < SLICE_BYTES_MAX) continue;
    lastRowId = rowId;
    break;
  }
  const { folders, direct, largestKeys, pageBytes } = usage;
  const rootBytes = new Map<string, number>();
  const rootOf = database.prepare<[string], SizedRow>(
    `SELECT key, ${BYTES_FIELD}, expires_at_ms FROM kv WHERE key = ?`,
  );
  for (const key of pageBytes.keys()) {
    const root = key.startsWith(prefix) && !isPageKey(key) ? rootOf.raw().get(key) : undefined;
    if (root !== undefined && isLive(root[2])) rootBytes.set(key, root[1]);
  }
  const next = lastRowId < range.throughRowId ? { ...range, fromRowId: lastRowId + 1 } : undefined;
  return { folders, direct, largestKeys, pageBytes, rootBytes, next };
}

/** Returns all rows, or undefined if too few of them are within the bounds. */
export function rangeWorthReading(
  database: Database,
  { bounds }: Pick<RowUsageRequest, 'bounds'>,
): RowRange | undefined {
  const range = database
    .prepare<[], RowRange>(
      'SELECT (SELECT min(rowid) FROM kv) AS fromRowId, (SELECT max(rowid) FROM kv) AS throughRowId',
    )
    .get()!;
  // The ids are NULL in an empty table, and another program may have stored huge ones.
  if (!Object.values(range).every(Number.isSafeInteger)) return undefined;
  const isMatch = database
    .prepare<unknown[], number>(`SELECT ${WITHIN_BOUNDS} FROM kv WHERE rowid >= ? ORDER BY rowid LIMIT 1`)
    .pluck();
  const step = (range.throughRowId - range.fromRowId) / SAMPLE_COUNT;
  let matchCount = 0;
  for (let sample = 0; sample < SAMPLE_COUNT && matchCount < SAMPLED_MATCHES_MIN; sample += 1) {
    matchCount += isMatch.get(bounds.low, bounds.high, Math.floor(range.fromRowId + sample * step)) ?? 0;
  }
  return matchCount < SAMPLED_MATCHES_MIN ? undefined : range;
}
