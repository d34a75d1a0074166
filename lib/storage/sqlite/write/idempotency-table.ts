/**
 * Stores idempotency records in the `answers` table. They commit in the same transactions as the rows, and
 * snapshots include them. Each node removes old or surplus records by itself, a few in each transaction.
 *
 * In the column `fingerprint`, a checksum of the record follows the fingerprint. The migration adds none to the records
 * that it finds, because those are gone within a day.
 */
import type { Database, Statement } from 'better-sqlite3';
import { crc32 } from 'node:zlib';
import { LIMITS } from '../../../base/limits.ts';
import { FINGERPRINT_BYTES, OperationCursor } from '../../../protocol/operation-codec.ts';
import type { IdempotencyRecord } from '../../../protocol/idempotency-record.ts';
import { DamagedTableError } from '../../table/check/table-damage.ts';
import type { ShortSleeps } from './short-sleeps.ts';
import { SurplusRecords } from './surplus-records.ts';

/** A table removes the idempotency records that exceed either bound. */
export interface IdempotencyBounds {
  readonly keptMs: number;
  readonly countMax: number;
}

export const DEFAULT_IDEMPOTENCY_BOUNDS: IdempotencyBounds = {
  keptMs: LIMITS.idempotencyMs,
  countMax: LIMITS.idempotencyKeysMax,
};

export interface LoggedIdempotencyRecord {
  readonly lsn: number;
  readonly requestId: Buffer;
  readonly fingerprint: Buffer;
  readonly outcome: string;
}

/** Decodes one record at a time, to keep memory use low. */
export function* idempotencyRecordsIn(
  payload: Buffer,
  firstLsn: number,
): Generator<LoggedIdempotencyRecord, void> {
  const operation = new OperationCursor(payload);
  for (let lsn = firstLsn; operation.next(); lsn += 1) {
    if (operation.isIdempotencyRecord) yield idempotencyRecordAt(payload, operation, lsn);
  }
}

export function idempotencyRecordAt(
  payload: Buffer,
  { keyStart, valueStart, end }: OperationCursor,
  lsn: number,
): LoggedIdempotencyRecord {
  const outcomeStart = valueStart + FINGERPRINT_BYTES;
  return {
    lsn,
    requestId: payload.subarray(keyStart, valueStart),
    fingerprint: payload.subarray(valueStart, outcomeStart),
    outcome: payload.toString('utf8', outcomeStart, end),
  };
}

type StoredRecord = Omit<LoggedIdempotencyRecord, 'requestId'>;

const CHECKSUM_BYTES = 4;

/** @throws DamagedTableError */
function checkedRecord(requestId: Buffer, stored: StoredRecord): IdempotencyRecord {
  const { lsn, fingerprint: column, outcome } = stored;
  if (Buffer.isBuffer(column) && typeof outcome === 'string') {
    const fingerprint = column.subarray(0, FINGERPRINT_BYTES);
    if (
      column.length === FINGERPRINT_BYTES ||
      column.equals(withChecksum({ lsn, requestId, fingerprint, outcome }))
    ) {
      return { lsn, fingerprint: fingerprint.toString('hex'), outcome };
    }
  }
  throw new DamagedTableError('an idempotency record does not match its checksum');
}

function withChecksum({ lsn, requestId, fingerprint, outcome }: LoggedIdempotencyRecord): Buffer {
  const column = Buffer.allocUnsafe(FINGERPRINT_BYTES + CHECKSUM_BYTES);
  column.set(fingerprint);
  column.writeUInt32LE(crc32(outcome, crc32(fingerprint, crc32(requestId, lsn >>> 0))), FINGERPRINT_BYTES);
  return column;
}

/** A slice of a scan takes a few milliseconds. */
const SLICE_RECORDS = 4_096;

/**
 * Checks that the index finds each of the next records by its id. A retry whose record it misses would run again.
 * @returns the LSN after which to go on, or undefined at the end.
 * @throws DamagedTableError
 */
export function checkRequestIds(database: Database, afterLsn: number): number | undefined {
  const [lastLsn, count, foundCount] = database
    .prepare<[number], [number, number, number]>(
      `SELECT max(lsn), count(*), total(lsn = (SELECT lsn FROM answers WHERE request_id = stored.request_id))
      FROM (SELECT lsn, request_id FROM answers WHERE lsn > ? ORDER BY lsn LIMIT ${SLICE_RECORDS}) AS stored`,
    )
    .raw()
    .get(afterLsn)!;
  if (foundCount !== count) throw damagedIds();
  return count < SLICE_RECORDS ? undefined : lastLsn;
}

/**
 * Finds records that a flip has cut out of their page, and that are only in the index. It reads all their pages, so
 * the writer's thread must not run it.
 * @throws DamagedTableError
 */
export function checkRecordCount(database: Database): void {
  const counts =
    "SELECT (SELECT count(*) FROM answers NOT INDEXED) = (SELECT count(*) FROM answers WHERE request_id >= x'')";
  if (database.prepare(counts).pluck().get() !== 1) throw damagedIds();
}

/**
 * Returns a function that finds a record by its id. After a miss it checks the two entries between which the search
 * has ended, as key-index.ts does for keys.
 */
export function prepareRecordSearch(
  database: Database,
): (requestId: Buffer) => IdempotencyRecord | undefined {
  const select = database.prepare<[Buffer], StoredRecord>(
    'SELECT lsn, fingerprint, outcome FROM answers WHERE request_id = ?',
  );
  const matches = (side: string, order: string): string =>
    '(SELECT entry.request_id IS (SELECT request_id FROM answers WHERE lsn = entry.lsn) FROM answers AS entry ' +
    `WHERE entry.request_id ${side} ? ORDER BY entry.request_id ${order} LIMIT 1) IS NOT 0`;
  const neighboursMatch = database
    .prepare(`SELECT ${matches('<', 'DESC')} AND ${matches('>', 'ASC')}`)
    .pluck();
  return (requestId) => {
    const stored = select.get(requestId);
    if (stored === undefined && neighboursMatch.get(requestId, requestId) !== 1) throw damagedIds();
    return stored && checkedRecord(requestId, stored);
  };
}

function damagedIds(): DamagedTableError {
  return new DamagedTableError('its index of idempotency records does not match them');
}

/** A transaction that adds `n` idempotency records removes at most `(2 * n) + REMOVED_MORE` old ones. */
const REMOVED_MORE = 100;
const ROWS_PER_STATEMENT = 32;

export class IdempotencyTable {
  readonly #database: Database;
  readonly #bounds: IdempotencyBounds;
  #statements: Statements | undefined;
  #count = 0;

  constructor(database: Database, bounds: IdempotencyBounds) {
    this.#database = database;
    this.#bounds = bounds;
  }

  /**
   * Inserts idempotency records and removes old ones. The caller must have a transaction open.
   * @param wallMs the timestamp of the transaction's last operation, by the primary's clock.
   */
  write(
    records: Iterable<LoggedIdempotencyRecord>,
    wallMs: number,
    sleeps: Pick<ShortSleeps, 'count'>,
  ): void {
    let addedCount = 0;
    let group: LoggedIdempotencyRecord[] = [];
    for (const record of records) {
      addedCount += 1;
      sleeps.count(1);
      if (group.push(record) < ROWS_PER_STATEMENT) continue;
      this.#insert(group, wallMs);
      group = [];
    }
    if (group.length > 0) this.#insert(group, wallMs);
    this.#removeOld(2 * addedCount + REMOVED_MORE, wallMs);
  }

  #insert(records: readonly LoggedIdempotencyRecord[], wallMs: number): void {
    const { replace, insertMany } = this.#statements ?? this.#open();
    const isDone =
      records.length === ROWS_PER_STATEMENT &&
      insertMany.run(valuesOf(records, wallMs)).changes === records.length;
    if (!isDone) for (const record of records) replace.run(valuesOf([record], wallMs));
    this.#count += records.length;
  }

  #removeOld(removedMax: number, wallMs: number): void {
    const { oldest, removeOld, surplusRecords } = this.#statements ?? this.#open();
    const keptFromMs = wallMs - this.#bounds.keptMs;
    if ((oldest.get() ?? keptFromMs) < keptFromMs) {
      this.#count -= removeOld.run(removedMax, keptFromMs).changes;
    }
    const surplus = Math.min(this.#count - this.#bounds.countMax, removedMax);
    if (surplus > 0) this.#count -= surplusRecords.remove(surplus, this.#count);
  }

  /** The rollback has made the count of records wrong, so the next write counts them again. */
  noteRollback(): void {
    this.#statements = undefined;
  }

  #open(): Statements {
    const database = this.#database;
    this.#count = database.prepare<[], number>('SELECT count(*) FROM answers').pluck().get()!;
    this.#statements = {
      replace: database.prepare(insertOf('REPLACE', 1)),
      // With OR IGNORE, the statement cannot abort halfway, so SQLite saves its undo journal. If a row was
      // skipped, `#insert` writes all the rows again with `replace`.
      insertMany: database.prepare(insertOf('IGNORE', ROWS_PER_STATEMENT)),
      oldest: database.prepare<[], number>('SELECT wall_ms FROM answers ORDER BY lsn LIMIT 1').pluck(),
      removeOld: database.prepare(
        'DELETE FROM answers WHERE lsn IN (SELECT lsn FROM answers ORDER BY lsn LIMIT ?) AND wall_ms < ?',
      ),
      surplusRecords: new SurplusRecords(database, this.#bounds.countMax),
    };
    return this.#statements;
  }
}

function insertOf(onConflict: 'REPLACE' | 'IGNORE', rows: number): string {
  return (
    `INSERT OR ${onConflict} INTO answers(lsn, request_id, fingerprint, outcome, ` +
    `wall_ms) VALUES ${Array.from({ length: rows }, () => '(?, ?, ?, ?, ?)').join(', ')}`
  );
}

function valuesOf(records: readonly LoggedIdempotencyRecord[], wallMs: number): readonly unknown[] {
  const values: unknown[] = [];
  for (const record of records) {
    values.push(record.lsn, record.requestId, withChecksum(record), record.outcome, wallMs);
  }
  return values;
}

interface Statements {
  readonly replace: Statement;
  readonly insertMany: Statement;
  readonly oldest: Statement<[], number>;
  readonly removeOld: Statement<[number, number]>;
  readonly surplusRecords: SurplusRecords;
}
