/**
 * First answers to requests with idempotency keys, beside the rows: they change in the same transactions, and
 * go wherever the file goes. Each node removes those that are too old or too many by itself, a few with each
 * transaction.
 */
import type { Database, Statement } from 'better-sqlite3';
import { LIMITS } from '../../base/limits.ts';
import { FINGERPRINT_BYTES, type OperationCursor } from '../../protocol/operation-codec.ts';
import { allowAnswers, hasAnswers } from './schema.ts';
import type { ShortSleeps } from './short-sleeps.ts';

export interface IdempotencyBounds {
  readonly keptMs: number;
  readonly countMax: number;
}

export const DEFAULT_IDEMPOTENCY_BOUNDS: IdempotencyBounds = {
  keptMs: LIMITS.idempotencyMs,
  countMax: LIMITS.idempotencyKeysMax,
};

export interface LoggedAnswer {
  readonly lsn: number;
  readonly requestId: Buffer;
  readonly fingerprint: Buffer;
  readonly outcome: string;
}

export function loggedAnswer(
  lsn: number,
  payload: Buffer,
  { keyStart, valueStart, end }: OperationCursor,
): LoggedAnswer {
  const outcomeStart = valueStart + FINGERPRINT_BYTES;
  return {
    lsn,
    requestId: payload.subarray(keyStart, valueStart),
    fingerprint: payload.subarray(valueStart, outcomeStart),
    outcome: payload.toString('utf8', outcomeStart, end),
  };
}

/** Beyond what a transaction brings. */
const REMOVED_MORE = 100;
const ROWS_PER_STATEMENT = 32;

export class IdempotencyTable {
  readonly #database: Database;
  readonly #bounds: IdempotencyBounds;
  #statements: Statements | undefined;
  /** Of rows. */
  #count = 0;

  constructor(database: Database, bounds: IdempotencyBounds) {
    this.#database = database;
    this.#bounds = bounds;
  }

  /**
   * In a transaction.
   * @param wallMs of its last operation, by the clock of the primary.
   */
  write(answers: readonly LoggedAnswer[], wallMs: number, sleeps: Pick<ShortSleeps, 'count'>): void {
    if (this.#statements === undefined && !hasAnswers(this.#database)) {
      if (answers.length === 0) return;
      allowAnswers(this.#database);
    }
    const { replace, insertMany, oldest, removeOld, removeFirst } = this.#statements ?? this.#open();
    for (let at = 0; at < answers.length; at += ROWS_PER_STATEMENT) {
      const some = answers.slice(at, at + ROWS_PER_STATEMENT);
      const isDone =
        some.length === ROWS_PER_STATEMENT &&
        insertMany.run(...valuesOf(some, wallMs)).changes === some.length;
      if (!isDone) for (const answer of some) replace.run(...valuesOf([answer], wallMs));
      sleeps.count(some.length);
    }
    this.#count += answers.length;
    const removedMax = 2 * answers.length + REMOVED_MORE;
    const keptFromMs = wallMs - this.#bounds.keptMs;
    if ((oldest.get() ?? keptFromMs) < keptFromMs) {
      this.#count -= removeOld.run(removedMax, keptFromMs).changes;
    }
    const surplus = Math.min(this.#count - this.#bounds.countMax, removedMax);
    if (surplus > 0) this.#count -= removeFirst.run(surplus).changes;
  }

  /** The transaction may have made the table, and its rows were counted. */
  noteRollback(): void {
    this.#statements = undefined;
  }

  #open(): Statements {
    const database = this.#database;
    const first = 'DELETE FROM answers WHERE lsn IN (SELECT lsn FROM answers ORDER BY lsn LIMIT ?)';
    this.#count = database.prepare<[], number>('SELECT count(*) FROM answers').pluck().get()!;
    this.#statements = {
      replace: database.prepare(insertOf('REPLACE', 1)),
      // A statement that can't fail halfway needs no copy of each page that it changes.
      insertMany: database.prepare(insertOf('IGNORE', ROWS_PER_STATEMENT)),
      oldest: database.prepare<[], number>('SELECT wall_ms FROM answers ORDER BY lsn LIMIT 1').pluck(),
      removeOld: database.prepare(`${first} AND wall_ms < ?`),
      removeFirst: database.prepare(first),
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

function valuesOf(answers: readonly LoggedAnswer[], wallMs: number): readonly unknown[] {
  const values: unknown[] = [];
  for (const { lsn, requestId, fingerprint, outcome } of answers) {
    values.push(lsn, requestId, fingerprint, outcome, wallMs);
  }
  return values;
}

interface Statements {
  readonly replace: Statement;
  readonly insertMany: Statement;
  readonly oldest: Statement<[], number>;
  readonly removeOld: Statement<[number, number]>;
  readonly removeFirst: Statement<[number]>;
}
