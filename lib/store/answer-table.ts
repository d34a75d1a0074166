/**
 * First answers to requests with idempotency keys, beside the rows: they change in the same transactions, and go wherever the file goes.
 * Each node removes those that are too old or too many by itself, a few with each transaction.
 */
import type { Database, Statement } from 'better-sqlite3';
import { LIMITS } from '../base/limits.ts';
import type { AnswerOperation } from '../base/operation.ts';
import { allowAnswers, hasAnswers } from './schema.ts';
import type { ShortSleeps } from './short-sleeps.ts';

export interface AnswerBounds {
  readonly keptMs: number;
  readonly countMax: number;
}

export const USUAL_ANSWER_BOUNDS: AnswerBounds = { keptMs: LIMITS.idempotencyMs, countMax: LIMITS.idempotencyKeysMax };

export interface LoggedAnswer {
  readonly lsn: number;
  readonly answer: AnswerOperation;
}

/** Beyond what a transaction brings. */
const REMOVED_MORE = 100;
const ROWS_PER_STATEMENT = 32;

export class AnswerTable {
  readonly #database: Database;
  readonly #bounds: AnswerBounds;
  #statements: Statements | undefined;
  /** Of rows. */
  #count = 0;

  constructor(database: Database, bounds: AnswerBounds) {
    this.#database = database;
    this.#bounds = bounds;
    if (hasAnswers(database)) this.#open();
  }

  /** In a transaction. @param wallMs of its last operation, by the clock of the primary. */
  write(answers: readonly LoggedAnswer[], wallMs: number, sleeps: ShortSleeps): void {
    if (this.#statements === undefined && answers.length === 0) return;
    if (this.#statements === undefined) allowAnswers(this.#database);
    const { insert, insertMany, removeOld, removeFirst } = this.#statements ?? this.#open();
    for (let at = 0; at < answers.length; ) {
      const isMany = answers.length - at >= ROWS_PER_STATEMENT;
      const values: Values = [];
      for (const { lsn, answer } of answers.slice(at, (at += isMany ? ROWS_PER_STATEMENT : 1))) values.push(lsn, answer.requestId, answer.fingerprint, answer.outcome, wallMs);
      (isMany ? insertMany : insert).run(values);
      sleeps.count(values.length);
    }
    this.#count += answers.length;
    const removedMax = 2 * answers.length + REMOVED_MORE;
    this.#count -= removeOld.run(removedMax, wallMs - this.#bounds.keptMs).changes;
    const surplus = Math.min(this.#count - this.#bounds.countMax, removedMax);
    if (surplus > 0) this.#count -= removeFirst.run(surplus).changes;
  }

  #open(): Statements {
    const database = this.#database;
    const first = 'DELETE FROM answers WHERE lsn IN (SELECT lsn FROM answers ORDER BY lsn LIMIT ?)';
    this.#count = database.prepare<[], number>('SELECT count(*) FROM answers').pluck().get()!;
    this.#statements = {
      insert: database.prepare<[Values]>(insertOf(1)),
      insertMany: database.prepare<[Values]>(insertOf(ROWS_PER_STATEMENT)),
      removeOld: database.prepare(`${first} AND wall_ms < ?`),
      removeFirst: database.prepare(first),
    };
    return this.#statements;
  }
}

function insertOf(rows: number): string {
  return `INSERT OR REPLACE INTO answers(lsn, request_id, fingerprint, outcome, wall_ms) VALUES ${Array.from({ length: rows }, () => '(?, unhex(?), unhex(?), ?, ?)').join(', ')}`;
}

type Values = (string | number)[];

interface Statements {
  readonly insert: Statement<[Values]>;
  readonly insertMany: Statement<[Values]>;
  readonly removeOld: Statement<[number, number]>;
  readonly removeFirst: Statement<[number]>;
}
