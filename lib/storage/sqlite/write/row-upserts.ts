/** Inserts or updates rows of the table `kv`, many with each statement. */
import type { Database, Statement } from 'better-sqlite3';
import { damagedIndex } from '../check/key-index.ts';
import { ROW_COLUMNS, ROW_VALUES, type RowParameters } from '../format/row-columns.ts';

/** With one statement per row, the overhead of calling SQLite would take a third of the time. */
const ROWS_PER_STATEMENT = 32;
/** Each row begins with its row id. */
const PARAMETERS_PER_ROW = 1 + ROW_COLUMNS.length;

type Parameter = RowParameters[number];

export class RowUpserts {
  readonly #upsertOne: Statement<[Parameter[]]>;
  readonly #upsertMany: Statement<[Parameter[]]>;
  #waiting: Parameter[] = [];

  constructor(database: Database) {
    this.#upsertOne = database.prepare<[Parameter[]]>(upsertOf(1));
    this.#upsertMany = database.prepare<[Parameter[]]>(upsertOf(ROWS_PER_STATEMENT));
  }

  /**
   * Writes a row now or at the next `flush`. Until then, no key may be added twice.
   * @throws DamagedTableError if a row id belongs to another key. So does `flush`.
   */
  add(rowId: number, row: RowParameters): void {
    if (this.#waiting.push(rowId, ...row) < ROWS_PER_STATEMENT * PARAMETERS_PER_ROW) return;
    if (this.#upsertMany.run(this.#waiting).changes < ROWS_PER_STATEMENT) throw damagedIndex();
    this.#waiting = [];
  }

  flush(): void {
    while (this.#waiting.length > 0) {
      if (this.#upsertOne.run(this.#waiting.splice(0, PARAMETERS_PER_ROW)).changes === 0) {
        throw damagedIndex();
      }
    }
  }

  /** Drops the rows that are not written yet. */
  noteRollback(): void {
    this.#waiting = [];
  }
}

/**
 * The rows must have distinct keys. Two details make the statement fast:
 * - Rows are addressed by row id, so SQLite need not search for their keys.
 * - With `OR FAIL`, SQLite keeps no journal for undoing a half-done statement. That is safe, because any
 *   error rolls back the whole transaction.
 */
function upsertOf(rowCount: number): string {
  const rows = Array.from({ length: rowCount }, () => `(?, ${ROW_VALUES})`);
  const changes = ROW_COLUMNS.filter((column) => column !== 'key').map(
    (column) => `${column} = excluded.${column}`,
  );
  return (
    `INSERT OR FAIL INTO kv(rowid, ${ROW_COLUMNS.join(', ')}) VALUES ${rows.join(', ')} ` +
    `ON CONFLICT(rowid) DO UPDATE SET ${changes.join(', ')} WHERE key = excluded.key`
  );
}
