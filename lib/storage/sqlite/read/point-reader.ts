/**
 * Reads single rows on the main thread, in a few microseconds each. It uses one read-only connection, and
 * keeps no transaction open beyond the current turn of the event loop.
 */
import type { Database, Statement } from 'better-sqlite3';
import type { IdempotencyRecord } from '../../../protocol/idempotency-record.ts';
import type { StoredRow } from '../../../protocol/row.ts';
import type { Clock } from '../../../env/time/clock.ts';
import { IdempotencyFilter } from './idempotency-filter.ts';
import { prepareRecordSearch } from '../write/idempotency-table.ts';
import { prepareAbsenceProof } from '../check/key-index.ts';
import type { RowHints } from './row-hints.ts';
import { UNCHECKED_FIELDS, type UncheckedRow, checkedRow } from '../format/row-columns.ts';
import type { Value } from '../../../protocol/value.ts';

export interface PointReaderOptions {
  /** A connection from `openReader`. The reader closes it. */
  readonly database: Database;
  readonly hints: RowHints;
  readonly clock: Pick<Clock, 'defer'>;
}

export class PointReader {
  readonly #hints: RowHints;
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #database: Database;
  readonly #selectAt: Statement<[number, string], UncheckedRow>;
  readonly #select: Statement<[string], UncheckedRow<[rowId: number]>>;
  readonly #selectKey: Statement<[string], number>;
  readonly #findRecord: (requestId: Buffer) => IdempotencyRecord | undefined;
  readonly #proveAbsent: (key: string) => void;
  readonly #selectRenewed: Statement<[string], Value>;
  #idempotencyFilter: IdempotencyFilter | undefined;
  /**
   * A read transaction refreshes `#idempotencyFilter` only once, because that blocks the event loop for a few
   * milliseconds.
   */
  #hasFilterRead = false;
  readonly #begin: Statement<[]>;
  readonly #commit: Statement<[]>;
  readonly #pageCount: Statement<[], number>;
  readonly #freePageCount: Statement<[], number>;
  readonly #pageSizeBytes: number;

  constructor({ database, hints, clock }: PointReaderOptions) {
    this.#hints = hints;
    this.#clock = clock;
    this.#database = database;
    this.#selectAt = database.prepare(`SELECT ${UNCHECKED_FIELDS} FROM kv WHERE rowid = ? AND key = ?`);
    this.#select = database.prepare(`SELECT ${UNCHECKED_FIELDS}, rowid FROM kv WHERE key = ?`);
    this.#selectAt.raw();
    this.#select.raw();
    this.#selectKey = database.prepare<[string], number>('SELECT 1 FROM kv WHERE key = ?').pluck();
    this.#proveAbsent = prepareAbsenceProof(database);
    this.#findRecord = prepareRecordSearch(database);
    this.#selectRenewed = database.prepare<[string], Value>('SELECT value FROM renewed WHERE id = ?').pluck();
    this.#begin = database.prepare('BEGIN');
    this.#commit = database.prepare('COMMIT');
    this.#pageCount = database.prepare<[], number>('PRAGMA page_count').pluck();
    this.#freePageCount = database.prepare<[], number>('PRAGMA freelist_count').pluck();
    this.#pageSizeBytes = database.pragma('page_size', { simple: true }) as number;
  }

  /** @throws DamagedRowError, DamagedTableError */
  get(key: string): StoredRow | undefined {
    this.#beginReads();
    const hint = this.#hints.find(key);
    const hinted = hint === 0 ? undefined : this.#selectAt.get(hint, key);
    if (hinted !== undefined) return storedRowOf(key, hinted);
    // The hint is missing or wrong.
    const found = this.#select.get(key);
    if (found === undefined) {
      this.#confirmAbsent(key, hint);
      return undefined;
    }
    this.#hints.set(key, found[4]);
    return storedRowOf(key, found);
  }

  has(key: string): boolean {
    this.#beginReads();
    const isFound = this.#selectKey.get(key) !== undefined;
    if (!isFound) this.#confirmAbsent(key, this.#hints.find(key));
    return isFound;
  }

  /** The proof costs twice as much as the search, so it is left out if the hints agree with the index. */
  #confirmAbsent(key: string, hint: number): void {
    if (hint !== 0 || !this.#hints.rulesOut(key)) this.#proveAbsent(key);
  }

  /** Runs a short query in this turn's read transaction. */
  query<Result>(run: (database: Database) => Result): Result {
    this.#beginReads();
    return run(this.#database);
  }

  idempotencyRecordOf(requestId: Buffer): IdempotencyRecord | undefined {
    if (this.#idempotencyFilter?.mayHave(requestId) === false) return undefined;
    this.#beginReads();
    if (!this.#hasFilterRead) (this.#idempotencyFilter ??= new IdempotencyFilter(this.#database)).catchUp();
    this.#hasFilterRead = true;
    return this.#idempotencyFilter!.mayHave(requestId) ? this.#findRecord(requestId) : undefined;
  }

  renewedValue(id: string): Value | undefined {
    this.#beginReads();
    return this.#selectRenewed.get(id);
  }

  /** Ends the read transaction, so that the next read sees what the writer has just applied. */
  noteApplied(): void {
    this.#idempotencyFilter?.noteApplied();
    this.#endReads();
  }

  /** Makes later reads see the file, even if its pages have changed without a transaction. */
  forgetPages(): void {
    this.#endReads();
    this.#database.pragma('shrink_memory');
  }

  /**
   * Opens a read transaction that all reads in this turn of the event loop share. With a transaction of its
   * own, each read would cost twice as much. It ends with the turn, so it blocks checkpoints only briefly.
   */
  #beginReads(): void {
    if (this.#database.inTransaction) return;
    this.#begin.run();
    this.#hasFilterRead = false;
    this.#clock.defer(() => this.#endReads());
  }

  #endReads(): void {
    if (!this.#database.open || !this.#database.inTransaction) return;
    try {
      this.#commit.run();
    } catch (error) {
      // If the transaction has ended, COMMIT has only repeated the error of an earlier read from a damaged
      // page. That error was already reported.
      if (this.#database.inTransaction) throw error;
    }
  }

  size(): { readonly fileBytes: number; readonly unusedBytes: number } {
    return {
      fileBytes: this.#pageCount.get()! * this.#pageSizeBytes,
      unusedBytes: this.#freePageCount.get()! * this.#pageSizeBytes,
    };
  }

  close(): void {
    this.#endReads();
    this.#database.close();
  }
}

function storedRowOf(key: string, columns: UncheckedRow<unknown[]>): StoredRow {
  const { value, lsn, expiresAtMs } = checkedRow(key, columns);
  return { value, lsn, expiresAtMs };
}
