/**
 * Reads single rows on the main thread, in some microseconds each: one read-only connection that leaves no
 * transaction behind.
 */
import type { Database, Statement } from 'better-sqlite3';
import type { IdempotencyRecord } from '../../protocol/idempotency-record.ts';
import { ROW_FIELDS, type StoredRow } from '../../protocol/row.ts';
import type { Clock } from '../../env/time/clock.ts';
import { IdempotencyFilter } from './idempotency-filter.ts';
import type { RowHints } from './row-hints.ts';
import type { DueKey } from '../table/store.ts';

export interface PointReaderOptions {
  /** A connection for single rows, which the reader closes. */
  readonly database: Database;
  readonly hints: RowHints;
  /** Says when a turn of the event loop ends. */
  readonly clock: Pick<Clock, 'defer'>;
}

export class PointReader {
  readonly #hints: RowHints;
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #database: Database;
  readonly #selectAt: Statement<[number, string], StoredRow>;
  readonly #select: Statement<[string], StoredRow & { readonly rowId: number }>;
  #selectDue: Statement<[number, number, string, number], DueKey> | undefined;
  /** There from the first answer on. */
  #selectAnswer: Statement<[Buffer], IdempotencyRecord> | undefined;
  #answerFilter: IdempotencyFilter | undefined;
  /** The filter catches up by one step in each transaction. */
  #hasFilterRead = false;
  readonly #hasAnswers: Statement<[], number>;
  readonly #begin: Statement<[]>;
  readonly #commit: Statement<[]>;
  readonly #pageCount: Statement<[], number>;
  readonly #freePageCount: Statement<[], number>;
  readonly #pageSizeBytes: number;

  constructor({ database, hints, clock }: PointReaderOptions) {
    this.#hints = hints;
    this.#clock = clock;
    this.#database = database;
    this.#selectAt = database.prepare(`SELECT ${ROW_FIELDS} FROM kv WHERE rowid = ? AND key = ?`);
    this.#select = database.prepare(`SELECT rowid AS rowId, ${ROW_FIELDS} FROM kv WHERE key = ?`);
    this.#hasAnswers = database
      .prepare<[], number>("SELECT 1 FROM sqlite_schema WHERE name = 'answers'")
      .pluck();
    this.#begin = database.prepare('BEGIN');
    this.#commit = database.prepare('COMMIT');
    this.#pageCount = database.prepare<[], number>('PRAGMA page_count').pluck();
    this.#freePageCount = database.prepare<[], number>('PRAGMA freelist_count').pluck();
    this.#pageSizeBytes = database.pragma('page_size', { simple: true }) as number;
  }

  get(key: string): StoredRow | undefined {
    this.#beginReads();
    const hint = this.#hints.find(key);
    const hinted = hint === 0 ? undefined : this.#selectAt.get(hint, key);
    if (hinted !== undefined) return hinted;
    const found = this.#select.get(key);
    if (found === undefined) return undefined;
    const { rowId, ...row } = found;
    this.#hints.set(key, rowId);
    return row;
  }

  /** See `Store.dueKeys`. */
  dueKeys(untilMs: number, after: DueKey | undefined, countMax: number): readonly DueKey[] {
    this.#beginReads();
    // A table without deadlines has no index of them.
    this.#selectDue ??= this.#database.prepare(
      'SELECT key, expires_at_ms AS expiresAtMs FROM kv INDEXED BY kv_by_deadline WHERE expires_at_ms ' +
        '<= ? AND (expires_at_ms, key) > (?, ?) ORDER BY expires_at_ms, key LIMIT ?',
    );
    return this.#selectDue.all(untilMs, after?.expiresAtMs ?? -1, after?.key ?? '', countMax);
  }

  answerTo(requestId: Buffer): IdempotencyRecord | undefined {
    if (this.#answerFilter?.mayHave(requestId) === false) return undefined;
    this.#beginReads();
    if (this.#selectAnswer === undefined) {
      if (this.#hasAnswers.get() === undefined) return undefined;
      this.#selectAnswer = this.#database.prepare(
        'SELECT lsn, lower(hex(fingerprint)) AS fingerprint, outcome FROM answers WHERE request_id = ?',
      );
    }
    if (!this.#hasFilterRead) (this.#answerFilter ??= new IdempotencyFilter(this.#database)).catchUp();
    this.#hasFilterRead = true;
    return this.#selectAnswer.get(requestId);
  }

  /** The next read sees all that is applied by then. */
  noteApplied(): void {
    this.#answerFilter?.noteApplied();
    this.#endReads();
  }

  /**
   * The reads of one turn of the event loop share a transaction: taking and giving back the read lock costs
   * two calls of the system, as much as reading a row. No checkpoint waits longer for it than that turn, nor
   * at all the answer to an `apply`, after which everybody may rely on seeing what was applied.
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
      // Where a read has met a damaged page, SQLite says so once more. That read has told, and the
      // transaction is over.
      if (this.#database.inTransaction) throw error;
    }
  }

  /** Of the file; `unusedBytes` of them are in pages that deleted rows have left, and come into no copy. */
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
