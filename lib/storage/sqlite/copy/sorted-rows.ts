/**
 * Puts the rows of a table in key order by an external sort. Random keys are scattered over the table, so the index
 * would lead to another page for each row. This reads the rows in the order in which they are stored.
 */
import type { Database } from 'better-sqlite3';
import { statSync } from 'node:fs';
import { MIB } from '../../../base/limits.ts';
import { RealDisk } from '../../../env/disk/real-disk.ts';
import { ExternalSort } from '../../../env/sort/external-sort.ts';
import { RunFile } from '../../../env/sort/run-file.ts';
import { type KeyBounds, boundsOf } from '../../../protocol/key-range.ts';
import { RECORD_KIND, addRowRecord } from '../../table/read/row-record.ts';
import { WITHIN_BOUNDS } from '../check/key-index.ts';
import { addRow, checkTally } from '../check/range-tallies.ts';
import { checkRow, hashedValueOf, marksBinary } from '../format/row-checksum.ts';
import { keepFewPages } from '../format/sqlite-connection.ts';
import { runScan } from '../read/sqlite-scans.ts';

/** The sort leaves this much of the disk to the log. */
export const SPARE_BYTES = 64 * MIB;
/** The sort keeps this much in memory, and the rest in its temporary file. */
const RUN_BYTES = 16 * MIB;

export interface RowSortOptions {
  /** The name with which the temporary file is created. The file is smaller than the table. */
  readonly path: string;
  /** The default is all rows. */
  readonly bounds?: KeyBounds | undefined;
  /** Ends the sort with DamagedRowError at a row that does not match its checksum, and with DamagedTableError if one is missing. */
  readonly checksRows?: boolean;
  /** Sees each row before it is sorted, and may throw to end the sort. */
  readonly onRow?: (key: Buffer, rowId: number) => void;
}

export interface SortedRows {
  /** Has the records of table/read/row-record.ts. The caller must clear it. */
  readonly sort: ExternalSort;
  /** Also counts the rows outside the bounds. */
  readonly rowCount: number;
}

type ScannedRow = readonly [
  keyAndValue: Buffer | null,
  keyBytes: number,
  lsn: number,
  expiresAtMs: number | null,
  checksum: number,
  rowId: number,
];

/** Each Buffer is costly to create, so key and value come in one. */
const KEY_AND_VALUE = 'CAST(key || value AS BLOB)';
const NUMBERS = 'octet_length(key), lsn, expires_at_ms, digest, rowid';

/**
 * The connection must be in a transaction. The result does not need it any more.
 * @throws DiskFullError, or another error of the disk or of SQLite.
 */
export async function sortRows(
  database: Database,
  { path, bounds, checksRows = false, onRow }: RowSortOptions,
): Promise<SortedRows> {
  keepFewPages(database);
  const sort = newSort(database, path);
  try {
    const usesIndex = bounds !== undefined && isSmallRange(database, bounds);
    let scannedCount = 0;
    const sorted = { count: 0, sum: 0 };
    for (const row of scan(database, bounds, usesIndex)) {
      const [bytes, keyBytes, lsn, expiresAtMs, checksum, rowId] = row;
      scannedCount += 1;
      if (bytes === null) continue;
      addRow(sorted, rowId);
      const key = bytes.subarray(0, keyBytes);
      const value = bytes.subarray(keyBytes);
      const isBinary = marksBinary(checksum);
      if (checksRows) {
        checkRow({ key: key.toString(), value: hashedValueOf(value, isBinary), lsn, expiresAtMs }, checksum);
      }
      onRow?.(key, rowId);
      addRowRecord(sort, key, {
        kind: isBinary ? RECORD_KIND.binary : RECORD_KIND.text,
        lsn,
        expiresAtMs,
        value,
      });
      if (sort.isFull) await sort.spill();
    }
    // A row that has been cut out of its page, or has left the bounds by a flip, is still in the index.
    if (checksRows) checkTally(database, bounds ?? boundsOf({}), sorted);
    return { sort, rowCount: usesIndex ? runScan(database, 'countRows', undefined) : scannedCount };
  } catch (error) {
    await sort.clear();
    throw error;
  }
}

/** The transaction blocks checkpoints. What SQLite's WAL gains meanwhile will need room in the database file too. */
function newSort(database: Database, path: string): ExternalSort {
  const walBytes = (): number => statSync(`${database.name}-wal`, { throwIfNoEntry: false })?.size ?? 0;
  const walBytesBefore = walBytes();
  const spareBytes = (): number => SPARE_BYTES + Math.max(0, walBytes() - walBytesBefore);
  const file = { disk: new RealDisk(), path, spareBytes, dataSync: true };
  return new ExternalSort(() => RunFile.create(file), RUN_BYTES);
}

/** A disk reads about this many consecutive pages in the time of one at another place. */
const PAGES_PER_SEEK = 32;

function isSmallRange(database: Database, { low, high }: KeyBounds): boolean {
  const pageCount = database.pragma('page_count', { simple: true }) as number;
  const beyond = database.prepare(`SELECT 1 FROM kv WHERE ${WITHIN_BOUNDS} LIMIT 1 OFFSET ?`);
  return beyond.get(low, high, Math.floor(pageCount / PAGES_PER_SEEK)) === undefined;
}

/** Without the index, a row outside the bounds comes too, but with null in place of its bytes. */
function scan(database: Database, bounds: KeyBounds | undefined, usesIndex: boolean): Iterable<ScannedRow> {
  const rowsOf = (sql: string, ...parameters: Uint8Array[]): Iterable<ScannedRow> =>
    database
      .prepare<Uint8Array[], ScannedRow>(sql)
      .raw()
      .iterate(...parameters);
  if (bounds === undefined) return rowsOf(`SELECT ${KEY_AND_VALUE}, ${NUMBERS} FROM kv NOT INDEXED`);
  const sql = usesIndex
    ? `SELECT ${KEY_AND_VALUE}, ${NUMBERS} FROM kv WHERE ${WITHIN_BOUNDS}`
    : `SELECT CASE WHEN ${WITHIN_BOUNDS} THEN ${KEY_AND_VALUE} END, ${NUMBERS} FROM kv NOT INDEXED`;
  return rowsOf(sql, bounds.low, bounds.high);
}
