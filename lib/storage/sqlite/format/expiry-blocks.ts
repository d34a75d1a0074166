/**
 * Keeps the table `expiry_blocks`, through which readers find the rows that have expired.
 *
 * A *block* is a range of 32 row ids. The invariant is that no row expires before its block's *bound*, and that a
 * block without a bound has no row that expires. A block is *due* once its bound has passed. Readers take the expiry
 * times from the rows of the due blocks, so a bound that is too low costs only time.
 *
 * A write only ever lowers a bound. So renewing a session changes no page here, whereas an index of the rows would
 * change one for each renewal. Bounds rise once they are due, when the writer reads their rows again.
 *
 * `VACUUM` keeps the row ids of a table that has an index, as `kv` does. SQLite does not promise that, so a test
 * checks it. The scrub mends the bounds after anything else has broken the invariant.
 */
import type { Database, Statement } from 'better-sqlite3';
import { sqliteCodeOf } from './sqlite-code.ts';

/** This is a part of the table's format. */
export const BLOCK_ROWS = 32;

/** The SQL condition for the rows of `kv` that belong to a row of `expiry_blocks`. */
export const IN_BLOCK = `kv.rowid BETWEEN block * ${BLOCK_ROWS} AND block * ${BLOCK_ROWS} + ${BLOCK_ROWS - 1}`;

/** A sweep reads this many due blocks, and one more for so many operations of its transaction. */
const SWEPT_BLOCKS_MIN = 256;
const OPERATIONS_PER_SWEPT_BLOCK = 16;
const SWEEP_START = [-Infinity, -Infinity] as const;

/** The casts keep a damaged expiry time of another type from failing a transaction. */
const GIVEN_BOUNDS =
  'SELECT CAST(key AS INTEGER) AS given_block, CAST(value AS INTEGER) AS given_ms FROM json_each(?)';

/** The expiry time and the row id of rows that expire, in turn. */
export type Deadlines = readonly number[];

export function blockOf(rowId: number): number {
  return Math.floor(rowId / BLOCK_ROWS);
}

export class ExpiryBlocks {
  readonly #database: Database;
  readonly #lower: Statement<[string]>;
  readonly #selectDue: Statement<[number, number, number, number], readonly [boundMs: number, block: number]>;
  readonly #selectExact: Statement<
    [string, number],
    [block: number, boundMs: number, exactMs: number | null]
  >;
  readonly #set: Statement<[number, number]>;
  readonly #remove: Statement<[number]>;
  readonly #selectFaults: Statement<[string], 'index' | 'bound'>;
  /** A block stays due until its expired rows are deleted, so each sweep continues behind the last one. */
  #sweptThrough: readonly [boundMs: number, block: number] = SWEEP_START;

  constructor(database: Database) {
    this.#database = database;
    this.#lower = database.prepare(
      `INSERT INTO expiry_blocks ${GIVEN_BOUNDS} WHERE true
      ON CONFLICT DO UPDATE SET earliest_ms = excluded.earliest_ms WHERE excluded.earliest_ms < earliest_ms`,
    );
    this.#selectDue = database.prepare(
      `SELECT earliest_ms, block FROM expiry_blocks
      WHERE (earliest_ms, block) > (?, ?) AND earliest_ms <= ? ORDER BY earliest_ms, block LIMIT ?`,
    );
    this.#selectExact = database.prepare(
      `SELECT block, earliest_ms, (SELECT CAST(min(expires_at_ms) AS INTEGER) FROM kv WHERE ${IN_BLOCK})
      FROM expiry_blocks NOT INDEXED WHERE block IN (SELECT value FROM json_each(?))
      AND (earliest_ms <= ? OR NOT EXISTS (SELECT 1 FROM kv WHERE ${IN_BLOCK}))`,
    );
    this.#set = database.prepare('UPDATE expiry_blocks SET earliest_ms = ? WHERE block = ?');
    this.#remove = database.prepare('DELETE FROM expiry_blocks WHERE block = ?');
    this.#selectFaults = database.prepare(
      `SELECT DISTINCT fault FROM (SELECT CASE
        WHEN stored.block IS NULL THEN 'bound'
        WHEN NOT EXISTS (SELECT 1 FROM expiry_blocks INDEXED BY expiry_blocks_by_time
          WHERE earliest_ms = stored.earliest_ms AND block = stored.block) THEN 'index'
        WHEN stored.earliest_ms > given_ms THEN 'bound' END AS fault
      FROM (${GIVEN_BOUNDS}) LEFT JOIN expiry_blocks AS stored ON stored.block = given_block) WHERE fault NOT NULL`,
    );
    this.#selectDue.raw();
    this.#selectExact.raw();
    this.#selectFaults.pluck();
  }

  /** Call this in each transaction that writes rows. */
  lower(deadlines: Deadlines): void {
    if (deadlines.length > 0) this.#change(() => this.#lower.run(boundsOf(deadlines)));
  }

  /** Returns the next due blocks, which may be due only because their rows have been renewed. */
  sweep(nowMs: number, operationCount: number): readonly number[] {
    const countMax = SWEPT_BLOCKS_MIN + Math.floor(operationCount / OPERATIONS_PER_SWEPT_BLOCK);
    const due = this.#selectDue.all(...this.#sweptThrough, nowMs, countMax);
    this.#sweptThrough = due[countMax - 1] ?? SWEEP_START;
    return due.map(([, block]) => block);
  }

  /**
   * Gives those of the blocks that are due their exact bounds, and forgets those that are empty. It lowers none: only
   * a damaged time is below its bound, and damaged-expiry.ts recognises it by that.
   */
  raise(blocks: readonly number[], nowMs: number): void {
    if (blocks.length === 0) return;
    for (const [block, boundMs, exactMs] of this.#selectExact.all(JSON.stringify(blocks), nowMs)) {
      if (exactMs === null) this.#change(() => this.#remove.run(block));
      else if (exactMs > boundMs) this.#change(() => this.#set.run(exactMs, block));
    }
  }

  /**
   * Restores the invariant for rows that the scrub has read. It writes only after damage. On a full disk or under
   * another process's lock, it leaves that to the next scrub.
   */
  mend(deadlines: Deadlines): void {
    const faults = this.#selectFaults.all(boundsOf(deadlines));
    if (faults.length === 0) return;
    try {
      if (faults.includes('index')) this.#reindex();
      this.lower(deadlines);
    } catch (error) {
      if (!/^SQLITE_(FULL|BUSY)/.test(sqliteCodeOf(error, this.#database.name))) throw error;
    }
  }

  /** After a bit has flipped in a bound, SQLite misses its entry in the index. That must not stop the node. */
  #change(write: () => unknown): void {
    try {
      write();
    } catch (error) {
      if (sqliteCodeOf(error, this.#database.name) !== 'SQLITE_CORRUPT_INDEX') throw error;
      this.#reindex();
      write();
    }
  }

  #reindex(): void {
    this.#database.exec('REINDEX expiry_blocks_by_time');
  }
}

/** Returns the earliest time of each block, as a JSON object. */
function boundsOf(deadlines: Deadlines): string {
  const bounds = new Map<number, number>();
  for (let index = 0; index < deadlines.length; index += 2) {
    const block = blockOf(deadlines[index + 1]!);
    if (deadlines[index]! < (bounds.get(block) ?? Infinity)) bounds.set(block, deadlines[index]!);
  }
  return `{${Array.from(bounds, ([block, atMs]) => `"${block}":${JSON.stringify(atMs)}`).join()}}`;
}
