/**
 * Checks the key index, whose entries have no checksums. Each entry must have the key of the row that it points to.
 *
 * A wrong entry can mislead the search for any key. But a search that finds nothing ends between two entries that it
 * has compared with the key. If both are right, the key can only be between them, so it does not exist.
 */
import type { Database, Statement } from 'better-sqlite3';
import { mixNumber, mixText, scatter } from '../../../base/text-hash.ts';
import { compareKeys } from '../../../protocol/key-order.ts';
import { DamagedTableError } from '../../table/check/table-damage.ts';

/** The bounds are bytes, and may be invalid UTF-8. They are cast to text so that SQLite can use the key index. */
export const WITHIN_BOUNDS = 'key >= CAST(? AS TEXT) AND key < CAST(? AS TEXT)';
const SLICE_ENTRIES = 4_096;

export function damagedIndex(): DamagedTableError {
  return new DamagedTableError('its index of keys does not match its rows');
}

/** Returns an SQL condition that holds if the entries on both sides of the missing key `key` match their rows. */
export function neighboursMatch(key: string): string {
  const matches = (side: string, order: string): string =>
    '(SELECT entry.key IS (SELECT stored.key FROM kv AS stored WHERE stored.rowid = entry.rowid) ' +
    `FROM kv AS entry WHERE entry.key ${side} ${key} ORDER BY entry.key ${order} LIMIT 1) IS NOT 0`;
  return `${matches('<', 'DESC')} AND ${matches('>', 'ASC')}`;
}

/** The function takes a key that the index lacks, and throws DamagedTableError unless that can be trusted. */
export function prepareAbsenceProof(database: Database): (key: string) => void {
  const select = database.prepare<[string, string], number>(`SELECT ${neighboursMatch('?')}`).pluck();
  return (key) => {
    if (select.get(key, key) !== 1) throw damagedIndex();
  };
}

/**
 * Compares the whole index with the rows, by a sum that ignores order. It adds the entries in slices, and the caller
 * then takes away the rows. A write between two slices corrects the sum for what has been read already.
 */
export class IndexComparison {
  readonly #select: Statement<[string], [key: unknown, rowId: number]>;
  #lastKey = '';
  #hasAllEntries = false;
  #sum = 0;
  #uncommitted = 0;

  constructor(database: Database) {
    this.#select = database
      .prepare<[string], [unknown, number]>(
        `SELECT key, rowid FROM kv WHERE key > ? ORDER BY key LIMIT ${SLICE_ENTRIES}`,
      )
      .raw();
  }

  get hasAllEntries(): boolean {
    return this.#hasAllEntries;
  }

  get isMatch(): boolean {
    return this.#sum === 0;
  }

  /** @throws DamagedTableError if the slice does not lead on. */
  addEntries(): void {
    const entries = this.#select.all(this.#lastKey);
    for (const [key, rowId] of entries) this.#sum = (this.#sum + hashOf(key, rowId)) | 0;
    this.#hasAllEntries = entries.length < SLICE_ENTRIES;
    if (this.#hasAllEntries) return;
    const lastKey = String(entries.at(-1)![0]);
    if (compareKeys(lastKey, this.#lastKey) <= 0) throw damagedIndex();
    this.#lastKey = lastKey;
  }

  removeRow(key: string, rowId: number): void {
    this.#sum = (this.#sum - hashOf(key, rowId)) | 0;
  }

  /** @param sign 1 for an insert, -1 for a delete. */
  noteChange(key: string, rowId: number, sign: 1 | -1, isRowRemoved: boolean): void {
    const isEntryAdded = this.#hasAllEntries || compareKeys(key, this.#lastKey) <= 0;
    if (isEntryAdded && !isRowRemoved) {
      this.#uncommitted = (this.#uncommitted + sign * hashOf(key, rowId)) | 0;
    }
  }

  endTransaction(isCommitted: boolean): void {
    if (isCommitted) this.#sum = (this.#sum + this.#uncommitted) | 0;
    this.#uncommitted = 0;
  }
}

/** @throws DamagedTableError if a flip has changed the key's type. */
function hashOf(key: unknown, rowId: number): number {
  if (typeof key !== 'string') throw damagedIndex();
  return scatter(mixNumber(mixText(rowId, key), key.length));
}
