/** The two queries of `ExpirySchedule`. */
import type { Database } from 'better-sqlite3';
import type { DeadlineSlice, DeadlineSliceRequest, DueRow, DueRowsRequest } from '../table/scans.ts';
import { BLOCK_ROWS, IN_BLOCK } from './expiry-blocks.ts';
import { DamagedRowError } from '../table/table-damage.ts';
import { UNCHECKED_FIELDS, type UncheckedRow, checkedRow } from './row-columns.ts';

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
  const due = Array.from(rows, (row): DueRow => [row[5], isIntact(row[4], row) ? row[4] : null, row[2]!]);
  return due.sort((one, other) => one[2] - other[2] || (one[1]! < other[1]! ? -1 : 1));
}

function isIntact(key: string, row: UncheckedRow<unknown[]>): boolean {
  try {
    checkedRow(key, row);
    return true;
  } catch (error) {
    if (error instanceof DamagedRowError) return false;
    throw error;
  }
}
