/**
 * One scan of the whole table, in slices. It checks the epochs, the idempotency records and each row's checksum,
 * compares the key index with the rows, and sums up the rolling digest. No read transaction stays open between
 * slices, so it blocks no checkpoint.
 */
import type { Database, Statement } from 'better-sqlite3';
import type { KeyedRow } from '../../../protocol/row.ts';
import { RollingDigest } from '../../table/check/rolling-digest.ts';
import type { RowsCheck } from '../../table/store.ts';
import {
  DAMAGED_KEYS_MAX,
  DamagedRowError,
  DamagedTableError,
  unlessDamaged,
} from '../../table/check/table-damage.ts';
import type { ExpiryBlocks } from '../format/expiry-blocks.ts';
import { checkRequestIds } from '../write/idempotency-table.ts';
import { IndexComparison, damagedIndex } from './key-index.ts';
import { UNCHECKED_FIELDS, type UncheckedRow, checkedDigest } from '../format/row-columns.ts';
import type { RowHints } from '../read/row-hints.ts';
import { checkEpochs, readAppliedState } from '../format/schema.ts';

/** A slice delays a transaction by only a few milliseconds. */
const SLICE_ROWS_MAX = 4096;
const SLICE_LENGTH_MAX = 1024 * 1024;

/** The writer's scan brings these up to date. */
interface Aids {
  readonly hints: RowHints;
  readonly expiryBlocks: ExpiryBlocks;
}

export class TableScan {
  readonly #database: Database;
  readonly #digest: RollingDigest;
  readonly #aids: Aids | undefined;
  readonly #readAfter: Statement<[number], UncheckedRow<[key: string, rowId: number]>>;
  readonly #index: IndexComparison;
  readonly #damagedKeys: string[] = [];
  #rowCount = 0;
  /** Undefined once all idempotency records are checked. */
  #checkedRecordLsn: number | undefined = 0;

  constructor(database: Database, digest: RollingDigest, aids?: Aids) {
    this.#database = database;
    this.#digest = digest;
    this.#aids = aids;
    this.#readAfter = database.prepare(
      `SELECT ${UNCHECKED_FIELDS}, key, rowid FROM kv WHERE rowid > ? ORDER BY rowid`,
    );
    this.#readAfter.raw();
    this.#index = new IndexComparison(database);
    // The scan is about the file, of which SQLite may have cached better pages.
    database.pragma('shrink_memory');
    checkEpochs(database);
    digest.beginScan();
  }

  /**
   * Reads the next slice, and returns the result after the last one.
   * @param soundRows receives the slice's rows, except for damaged ones.
   * @throws DamagedTableError
   */
  next(soundRows?: KeyedRow[]): RowsCheck | undefined {
    if (this.#checkedRecordLsn !== undefined) {
      this.#checkedRecordLsn = checkRequestIds(this.#database, this.#checkedRecordLsn);
      if (this.#checkedRecordLsn !== undefined) return undefined;
    }
    if (!this.#index.hasAllEntries) this.#index.addEntries();
    if (!this.#index.hasAllEntries || !this.#readRows(soundRows)) return undefined;
    if (!this.#index.isMatch) throw damagedIndex();
    const isSound = this.#digest.endScan();
    return {
      lsn: readAppliedState(this.#database).lsn,
      digest: this.#digest.text,
      rowCount: this.#rowCount,
      isSound,
      ...(this.#damagedKeys.length > 0 && { damagedKeys: this.#damagedKeys }),
    };
  }

  /** @param sign 1 for an insert, -1 for a delete. */
  noteChange(key: string, rowId: number, sign: 1 | -1): void {
    this.#index.noteChange(key, rowId, sign, rowId <= this.#digest.scannedRowId);
  }

  endTransaction(isCommitted: boolean): void {
    this.#index.endTransaction(isCommitted);
  }

  /** Returns true at the end of the table. */
  #readRows(soundRows: KeyedRow[] | undefined): boolean {
    let rowCount = 0;
    let length = 0;
    let isAtEnd = true;
    const deadlines = [];
    for (const [value, lsn, expiresAtMs, checksum, key, rowId] of this.#readAfter.iterate(
      this.#digest.scannedRowId,
    )) {
      if (rowId <= this.#digest.scannedRowId) throw new DamagedTableError('its rows are out of order');
      this.#index.removeRow(key, rowId);
      const row = { key, value, lsn, expiresAtMs };
      const digest = unlessDamaged(() => checkedDigest(row, checksum), undefined);
      if (digest !== undefined) soundRows?.push(row);
      this.#digest.scan(rowId, digest);
      this.#aids?.hints.add(key, rowId);
      if (digest === undefined && this.#damagedKeys.length <= DAMAGED_KEYS_MAX) this.#damagedKeys.push(key);
      if (digest !== undefined && expiresAtMs !== null) deadlines.push(expiresAtMs, rowId);
      this.#rowCount += 1;
      rowCount += 1;
      length += key.length + (digest === undefined ? 0 : value.length);
      isAtEnd = rowCount < SLICE_ROWS_MAX && length < SLICE_LENGTH_MAX;
      if (!isAtEnd) break;
    }
    this.#digest.settle();
    this.#aids?.expiryBlocks.mend(deadlines);
    return isAtEnd;
  }
}

/**
 * Scans a table that nothing writes to.
 * @throws DamagedRowError for the first damaged row, or DamagedTableError.
 */
export function checkWholeTable(database: Database): void {
  const scan = new TableScan(database, new RollingDigest(() => undefined));
  let check: RowsCheck | undefined;
  while (check === undefined) check = scan.next();
  if (check.damagedKeys !== undefined) throw new DamagedRowError(check.damagedKeys[0]!);
}
