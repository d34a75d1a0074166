/** The two queries of `ExpirySchedule`. */
import type { Database } from 'better-sqlite3';
import type { BucketSlice, BucketSliceRequest, DueRow, DueRowsRequest } from '../table/scans.ts';
import { EXPIRY_BUCKET } from './schema.ts';

const FROM_INDEX = 'FROM kv INDEXED BY kv_by_expiry_bucket WHERE expires_at_ms IS NOT NULL';

export function readBucketSlice(
  database: Database,
  { after = { bucket: 0, lsn: -1 }, lastBucket, countMax }: BucketSliceRequest,
): BucketSlice {
  const rows = database
    .prepare<[number, number, number], [number, number, number]>(
      `SELECT expires_at_ms, rowid, lsn ${FROM_INDEX} AND ${EXPIRY_BUCKET} = ? AND lsn > ? ORDER BY lsn LIMIT ?`,
    )
    .raw()
    .all(after.bucket, after.lsn, countMax);
  const deadlines = rows.flatMap(([expiresAtMs, rowId]) => [expiresAtMs, rowId]);
  if (rows.length === countMax) return { deadlines, next: { ...after, lsn: rows.at(-1)![2] } };
  const bucket = database
    .prepare<[number, number], number>(
      `SELECT ${EXPIRY_BUCKET} ${FROM_INDEX} AND ${EXPIRY_BUCKET} BETWEEN ? AND ? ORDER BY 1 LIMIT 1`,
    )
    .pluck()
    .get(after.bucket + 1, lastBucket);
  return { deadlines, next: bucket === undefined ? undefined : { bucket, lsn: -1 } };
}

export function readDueRows(database: Database, { rowIds, untilMs }: DueRowsRequest): readonly DueRow[] {
  return database
    .prepare<[string, number], DueRow>(
      'SELECT rowid, key, expires_at_ms FROM kv NOT INDEXED ' +
        'WHERE rowid IN (SELECT value FROM json_each(?)) AND expires_at_ms <= ? ORDER BY expires_at_ms, key',
    )
    .raw()
    .all(JSON.stringify(rowIds), untilMs);
}
