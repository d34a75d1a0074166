/**
 * Moves a table that an earlier release made into a file that gives space back (see `createSchema`), while
 * the old one goes on being read and written. Runs in the store's writer thread.
 *
 *   old file ── rows as old as the beginning, some at a time ──▶ new file ── takes the old one's name in the end
 *      └────────── every transaction since goes to both ────────────┘
 *
 * So both hold the same position at any time. A crash leaves the old file, and a part of the new one that the
 * next start removes.
 */
import SqliteDatabase, { type Database, type Statement } from 'better-sqlite3';
import { closeSync, fsyncSync, openSync, renameSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { KEYED_ROW_FIELDS, type KeyedRow, ROW_COLUMNS, columnsOf } from '../../protocol/row.ts';
import { makeInPlaceFile } from '../../env/disk/in-place-file.ts';
import type { RowHints } from './row-hints.ts';
import type { IdempotencyBounds } from './idempotency-table.ts';
import {
  allowAnswers,
  allowDeadlines,
  createSchema,
  formatOf,
  hasAnswers,
  readAppliedState,
  replaceEpochs,
} from './schema.ts';
import { SqliteWriter } from './sqlite-writer.ts';
import type { ApplyRequest } from './store-calls.ts';

/** What is to be applied waits some milliseconds for a step. */
const STEP_ROWS_MAX = 1024;
const STEP_LENGTH_MAX = 1024 * 1024;

export class TableVacuum {
  readonly #path: string;
  readonly #readAfter: Statement<[number], KeyedRow & { readonly rowId: number }>;
  readonly #new: Database;
  readonly #insert: Statement<[...ReturnType<typeof columnsOf>]>;
  readonly #writer: SqliteWriter;
  /** Later rows come with their transactions. */
  readonly #beganLsn: number;
  #passedRowId = 0;
  readonly #answersAfter: Statement<[number, number, number], [lsn: number, ...unknown[]]> | undefined;
  readonly #insertAnswer: Statement | undefined;
  #passedAnswerLsn = 0;
  #failure: Error | undefined;

  constructor(old: Database, hints: RowHints, idempotencyBounds: IdempotencyBounds) {
    this.#path = old.name;
    const { clusterId, lsn, chain, history } = readAppliedState(old);
    this.#beganLsn = lsn;
    this.#readAfter = old.prepare(
      `SELECT rowid AS rowId, ${KEYED_ROW_FIELDS} FROM kv WHERE rowid > ? ORDER BY rowid`,
    );
    removeRenewal(this.#path);
    this.#new = new SqliteDatabase(renewalPath(this.#path));
    // Until it takes the old one's name, nobody needs it after a crash.
    this.#new.pragma('journal_mode = MEMORY');
    this.#new.pragma('synchronous = OFF');
    createSchema(this.#new, clusterId);
    if (formatOf(old) > formatOf(this.#new)) allowDeadlines(this.#new);
    if (hasAnswers(old)) allowAnswers(this.#new);
    this.#new.prepare('UPDATE applied SET lsn = ?, chain = ?').run(lsn, chain);
    replaceEpochs(this.#new, history.epochs);
    this.#insert = this.#new.prepare(
      `INSERT INTO kv(${ROW_COLUMNS.join(', ')}) VALUES (${ROW_COLUMNS.map(() => '?').join(', ')})`,
    );
    if (hasAnswers(old)) {
      this.#answersAfter = old
        .prepare<[number, number, number], [lsn: number, ...unknown[]]>(
          'SELECT * FROM answers WHERE lsn > ? AND lsn <= ? ORDER BY lsn LIMIT ?',
        )
        .raw();
      this.#insertAnswer = this.#new.prepare('INSERT OR IGNORE INTO answers VALUES (?, ?, ?, ?, ?)');
    }
    this.#writer = new SqliteWriter(this.#new, hints, { idempotencyBounds });
  }

  /**
   * What the old file has taken. It is none the worse where the new one can't take it: the next `step` tells.
   */
  apply(request: ApplyRequest): void {
    if (this.#failure !== undefined) return;
    try {
      this.#writer.apply(request);
    } catch (error) {
      this.#failure = error as Error;
    }
  }

  /** @returns whether there are more rows to bring. */
  step(): boolean {
    if (this.#failure !== undefined) throw this.#failure;
    let rows = 0;
    let length = 0;
    this.#new.exec('BEGIN');
    for (const row of this.#readAfter.iterate(this.#passedRowId)) {
      this.#passedRowId = row.rowId;
      if (row.lsn <= this.#beganLsn) this.#insert.run(...columnsOf(row));
      rows += 1;
      length += row.key.length + row.value.length;
      if (rows === STEP_ROWS_MAX || length >= STEP_LENGTH_MAX) break;
    }
    const hasMore = rows === STEP_ROWS_MAX || length >= STEP_LENGTH_MAX || this.#bringAnswers();
    this.#new.exec('COMMIT');
    return hasMore;
  }

  /** @returns whether there may be more. */
  #bringAnswers(): boolean {
    const answers = this.#answersAfter?.all(this.#passedAnswerLsn, this.#beganLsn, STEP_ROWS_MAX) ?? [];
    for (const answer of answers) this.#insertAnswer!.run(...answer);
    this.#passedAnswerLsn = answers.at(-1)?.[0] ?? this.#beganLsn;
    return answers.length === STEP_ROWS_MAX;
  }

  /** Brings the new file to the disk. Both files hold the same now, and nothing may be applied any more. */
  seal(): void {
    if (this.#failure !== undefined) throw this.#failure;
    this.#new.close();
    sync(renewalPath(this.#path));
    // Old frames that a power cut brings back would be laid over the new file.
    sync(`${this.#path}-wal`);
  }

  /**
   * Gives the new file the old one's name. The old one's WAL has to be empty, and nobody may have it open but
   * this thread and a point reader: SQLite finds the companions of a database by its name.
   */
  takeName(): void {
    renameSync(renewalPath(this.#path), this.#path);
    for (const suffix of ['-wal', '-shm']) rmSync(this.#path + suffix, { force: true });
    makeInPlaceFile(`${this.#path}-shm`);
    sync(dirname(this.#path));
  }

  giveUp(): void {
    this.#new.close();
    removeRenewal(this.#path);
  }
}

/** What a crash may have left of a renewal. */
export function removeRenewal(path: string): void {
  rmSync(renewalPath(path), { force: true });
}

function renewalPath(path: string): string {
  return `${path}-next`;
}

function sync(path: string): void {
  const descriptor = openSync(path, 'r');
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
