/** The two queries of `ExpirySchedule`. */
import type { Database } from 'better-sqlite3';
import type { DeadlineSlice, DeadlineSliceRequest, DueRow, DueRowsRequest } from '../../table/read/scans.ts';
import { expiryOfDamaged } from '../check/damaged-expiry.ts';
import { BLOCK_ROWS, IN_BLOCK } from '../format/expiry-blocks.ts';
import { unlessDamaged } from '../../table/check/table-damage.ts';
import { UNCHECKED_FIELDS, type UncheckedRow, checkedDigest } from '../format/row-columns.ts';

/**
 * Goes by the blocks' numbers, and so reads the table in its order. Going by their bounds would skip a block whose
 * bound a write lowers between two slices.
 */
export function readDeadlineSlice(
  database: Database,
  { after = -Infinity, beforeMs, countMax }: DeadlineSliceRequest,
): DeadlineSlice {
  const blockCount = Math.ceil(countMax / BLOCK_ROWS);
  const blocks = database
    .prepare<[number, number, number], number>(
      'SELECT block FROM expiry_blocks NOT INDEXED WHERE block > ? AND earliest_ms < ? ORDER BY block LIMIT ?',
    )
    .pluck()
    .all(after, beforeMs, blockCount);
  const rows = database
    .prepare<[string, number], [number, number]>(
      'SELECT expires_at_ms, kv.rowid FROM (SELECT value AS block FROM json_each(?)) ' +
        `CROSS JOIN kv NOT INDEXED ON ${IN_BLOCK} WHERE expires_at_ms < ?`,
    )
    .raw()
    .all(JSON.stringify(blocks), beforeMs);
  const deadlines = [];
  for (const row of rows) deadlines.push(row[0], row[1]);
  return { deadlines, next: blocks[blockCount - 1] };
}

export function readDueRows(database: Database, { rowIds, untilMs }: DueRowsRequest): readonly DueRow[] {
  const rows = database
    .prepare<[string, number], UncheckedRow<[key: string, rowId: number]>>(
      `SELECT ${UNCHECKED_FIELDS}, key, rowid FROM kv NOT INDEXED ` +
        'WHERE rowid IN (SELECT value FROM json_each(?)) AND expires_at_ms <= ?',
    )
    .raw()
    .iterate(JSON.stringify(rowIds), untilMs);
  // The values may be large, so each is dropped before the next one is read.
  const due = Array.from(rows, ([value, lsn, atMs, checksum, key, rowId]): DueRow => {
    const row = { key, value, lsn, expiresAtMs: atMs!, checksum, rowId };
    const isSound = unlessDamaged(() => checkedDigest(row, checksum), null) !== null;
    if (isSound) return [rowId, key, row.expiresAtMs];
    return [rowId, expiryOfDamaged(database, row) <= untilMs ? key : null, row.expiresAtMs, 'damaged'];
  });
  return due.sort((one, other) => one[2] - other[2] || (one[1]! < other[1]! ? -1 : 1));
}
