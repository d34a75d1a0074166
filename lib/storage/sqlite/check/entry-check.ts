/**
 * Checks the entries of the key index that a listing or a count meets. An entry that the row hints know is right, so
 * few rows have to be read.
 *
 * A wrong entry also harms the listing that it is not in: it misleads the search for the range's start, or ends the
 * range early. Such an entry then lies just outside what the listing has read, so both ends are checked too.
 * Entries that have been cut out of a page leave no such trace. Only range-tallies.ts finds those.
 */
import type { Database } from 'better-sqlite3';
import { MIB } from '../../../base/limits.ts';
import { compareKeys } from '../../../protocol/key-order.ts';
import type { KeyBounds } from '../../../protocol/key-range.ts';
import { WITHIN_BOUNDS, damagedIndex } from './key-index.ts';
import type { RowHints } from '../read/row-hints.ts';
import { tableBytesOf } from '../format/schema.ts';
import { statementOf } from '../format/statement-cache.ts';

export type EntryWitness = Pick<RowHints, 'find' | 'isComplete'>;
export const NO_HINTS: EntryWitness = { find: () => 0, isComplete: false };

export type IndexEntry = readonly [key: string, rowId: number];

/** Until its first scan, a larger table has its listed keys checked only for their order: its rows may be on the disk. */
const UNHINTED_BYTES_MAX = 64 * MIB;
/** The walk to a range's end passes this many entries that the listing has left out, such as expired ones. */
const SKIPPED_ENTRIES_MAX = 64;
/** Finding the entry that has ended a count takes as long as the count, so only this many are searched. */
const COUNTED_ENTRIES_MAX = 8_192;

/** Use one for each read. All methods throw DamagedTableError. */
export class EntryCheck {
  readonly #database: Database;
  readonly #hints: EntryWitness;
  readonly #isReverse: boolean;
  readonly #checksNames: boolean;
  #lastKey: string | undefined;

  constructor(database: Database, hints: EntryWitness, isReverse = false) {
    this.#database = database;
    this.#hints = hints;
    this.#isReverse = isReverse;
    this.#checksNames = hints.isComplete || tableBytesOf(database) <= UNHINTED_BYTES_MAX;
  }

  checkEntry([key, rowId]: IndexEntry): void {
    if (typeof key !== 'string') throw damagedIndex();
    if (this.#hints.find(key) !== rowId && this.#keyOfRow('?', rowId) !== key) throw damagedIndex();
  }

  /** Takes the listing's keys in turn. A flip can turn one key into another that exists, which breaks their order. */
  checkKey(key: string): void {
    if (typeof key !== 'string') throw damagedIndex();
    const last = this.#lastKey;
    if (last !== undefined && !(this.#isReverse ? precedes(key, last) : precedes(last, key))) {
      throw damagedIndex();
    }
    this.#lastKey = key;
    if (!this.#checksNames || this.#hints.find(key) !== 0) return;
    if (this.#keyOfRow('(SELECT rowid FROM kv WHERE key = ?)', key) !== key) throw damagedIndex();
  }

  /** Checks the two entries between which the search for the first key has ended. */
  checkStart({ low, high }: KeyBounds): void {
    for (const side of ['<', '>='] as const) {
      for (const entry of this.#entries(side, this.#isReverse ? high : low, 1)) this.checkEntry(entry);
    }
  }

  /** Checks the entry that has ended the range. @param lastKey the last key that was read within `bounds`, if any. */
  checkEnd({ low, high }: KeyBounds, lastKey: string | undefined): void {
    const entries = this.#isReverse
      ? this.#entries('<', lastKey ?? high, SKIPPED_ENTRIES_MAX)
      : this.#entries('>=', lastKey ?? low, SKIPPED_ENTRIES_MAX);
    for (const entry of entries) {
      this.checkEntry(entry);
      const key = Buffer.from(entry[0]);
      if (key.compare(low) < 0 || key.compare(high) >= 0) return;
    }
  }

  /** Checks both ends of a range that SQLite counts by itself. */
  checkCounted(bounds: KeyBounds): void {
    const sql = `SELECT max(key) FROM (SELECT key FROM kv WHERE ${WITHIN_BOUNDS} LIMIT ${COUNTED_ENTRIES_MAX})`;
    const lastKey = statementOf<string | null>(this.#database, sql).pluck().get(bounds.low, bounds.high);
    this.checkStart(bounds);
    this.checkEnd(bounds, lastKey ?? undefined);
  }

  #entries(side: '<' | '>=', bound: string | Uint8Array, count: number): Iterable<IndexEntry> {
    const order = side === '<' ? 'DESC' : 'ASC';
    const sql = `SELECT key, rowid FROM kv WHERE key ${side} CAST(? AS TEXT) ORDER BY key ${order} LIMIT ${count}`;
    return statementOf<IndexEntry>(this.#database, sql).raw().iterate(bound);
  }

  #keyOfRow(rowIdSql: string, parameter: string | number): unknown {
    return statementOf(this.#database, `SELECT key FROM kv WHERE rowid = ${rowIdSql}`).pluck().get(parameter);
  }
}

/** The native comparison is much faster, and errs only beyond U+FFFF. */
function precedes(one: string, other: string): boolean {
  return one < other || compareKeys(one, other) < 0;
}
