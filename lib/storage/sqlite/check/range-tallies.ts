/**
 * Proves that the key index has every key of a range, for the calls that must not miss one: a delete by prefix, a
 * flush and an export. A flip in a page's header can cut entries out, and those that are left all look right.
 *
 * So the writer keeps a *tally* in memory for each part of the key space: the number of its rows, and a sum of their
 * ids. At first there is one part, whose tally comes from the rows. A check splits the parts that it meets, once the
 * index has matched them. Later checks there read little more than their own range.
 */
import type { Database } from 'better-sqlite3';
import { compareKeys } from '../../../protocol/key-order.ts';
import { type KeyBounds, upperBoundOf } from '../../../protocol/key-range.ts';
import { DamagedTableError } from '../../table/check/table-damage.ts';
import { EntryCheck, type EntryWitness, type IndexEntry } from './entry-check.ts';
import { WITHIN_BOUNDS, damagedIndex } from './key-index.ts';
import { statementOf } from '../format/statement-cache.ts';

export interface Tally {
  count: number;
  sum: number;
}

/** A part ends where the next one begins. */
interface Part extends Tally {
  readonly low: string;
}

/** This prime keeps the sum of billions of ids exact. */
const MODULUS = 1_000_003;
const TALLY = `count(*) AS count, total(rowid % ${MODULUS}) AS sum`;
const ALL_KEYS_END = upperBoundOf('');
/** A larger part is split before its entries are read, into at most `SPLIT_COUNT` parts. */
const PART_ROWS_MAX = 256;
const SPLIT_COUNT = 64;
/** A step reads about this many rows or entries, so that it delays a transaction by only a few milliseconds. */
const STEP_ROWS = 16_384;

export class RangeTallies {
  readonly #parts: Part[] = [{ low: '', count: 0, sum: 0 }];
  /** The first tally has the rows through this id. It is Infinity once it has all. */
  #countedRowId = -Infinity;
  readonly #uncommitted = new Map<Part, Tally>();

  /** @param sign 1 for an insert, -1 for a delete. */
  noteChange(key: string, rowId: number, sign: 1 | -1): void {
    if (rowId > this.#countedRowId) return;
    const part = this.#parts[this.#lastIndexWhere(({ low }) => compareKeys(low, key) <= 0)]!;
    if (!this.#uncommitted.has(part)) this.#uncommitted.set(part, { count: part.count, sum: part.sum });
    addRow(part, rowId, sign);
  }

  endTransaction(isCommitted: boolean): void {
    for (const [part, before] of this.#uncommitted) {
      if (!isCommitted) Object.assign(part, before);
      else if (part.count === 0 && part.low !== '') {
        this.#parts.splice(this.#indexOf(Buffer.from(part.low)), 1);
      }
    }
    this.#uncommitted.clear();
  }

  /** Adds some rows to the first tally. Returns true once it has all. */
  countRows(database: Database): boolean {
    if (this.#countedRowId === Infinity) return true;
    const rows = `SELECT rowid FROM kv NOT INDEXED WHERE rowid > ? ORDER BY rowid LIMIT ${STEP_ROWS}`;
    const { count, sum, lastRowId } = statementOf<Tally & { lastRowId: number }>(
      database,
      `SELECT ${TALLY}, max(rowid) AS lastRowId FROM (${rows})`,
    ).get(this.#countedRowId)!;
    if (count > 0 && lastRowId <= this.#countedRowId) {
      throw new DamagedTableError('its rows are out of order');
    }
    this.#parts[0]!.count += count;
    this.#parts[0]!.sum += sum;
    this.#countedRowId = count < STEP_ROWS ? Infinity : lastRowId;
    return count < STEP_ROWS;
  }

  /**
   * Checks the beginning of the range. Call it between the writer's transactions.
   * @returns the rest, for another call.
   * @throws DamagedTableError
   */
  check(database: Database, hints: EntryWitness, { low, high }: KeyBounds): KeyBounds | undefined {
    if (!this.countRows(database)) return { low, high };
    const entries = new EntryCheck(database, hints);
    let from = low;
    for (let readCount = 0; Buffer.compare(from, high) < 0;) {
      if (readCount >= STEP_ROWS) return { low: from, high };
      const index = this.#indexOf(from);
      const part = this.#parts[index]!;
      const next = this.#parts[index + 1];
      const end = next === undefined ? ALL_KEYS_END : Buffer.from(next.low);
      readCount += part.count;
      if (part.count > PART_ROWS_MAX) this.#parts.splice(index, 1, ...split(database, part, end));
      else {
        checkEntries(database, entries, part, end);
        from = end;
      }
    }
    return undefined;
  }

  #indexOf(key: Uint8Array): number {
    return this.#lastIndexWhere(({ low }) => Buffer.from(low).compare(key) <= 0);
  }

  /** The condition must hold for the first part, and then for none after one for which it does not. */
  #lastIndexWhere(holds: (part: Part) => boolean): number {
    let [first, last] = [0, this.#parts.length - 1];
    while (first < last) {
      const middle = (first + last + 1) >> 1;
      if (holds(this.#parts[middle]!)) first = middle;
      else last = middle - 1;
    }
    return first;
  }
}

export function addRow(tally: Tally, rowId: number, sign: 1 | -1 = 1): void {
  tally.count += sign;
  tally.sum += sign * (rowId % MODULUS);
}

/** @throws DamagedTableError unless the index has this tally within the bounds. */
export function checkTally(database: Database, { low, high }: KeyBounds, expected: Tally): void {
  compare(tallyOf(database, low, high), expected);
}

function tallyOf(database: Database, low: string | Uint8Array, high: string | Uint8Array): Tally {
  return statementOf<Tally>(database, `SELECT ${TALLY} FROM kv WHERE ${WITHIN_BOUNDS}`).get(low, high)!;
}

function compare(found: Tally, expected: Tally): void {
  if (found.count !== expected.count || found.sum !== expected.sum) throw damagedIndex();
}

function split(database: Database, whole: Part, end: Uint8Array): Part[] {
  const size = Math.max(PART_ROWS_MAX / 2, Math.ceil(whole.count / SPLIT_COUNT));
  const sql = `SELECT key FROM kv WHERE ${WITHIN_BOUNDS} ORDER BY key LIMIT 1 OFFSET ?`;
  const keyAfter = statementOf<unknown>(database, sql).pluck();
  const parts: Part[] = [];
  const found = { count: 0, sum: 0 };
  for (let low: string | undefined = whole.low; low !== undefined;) {
    const next = keyAfter.get(low, end, size);
    if (next !== undefined && (typeof next !== 'string' || compareKeys(next, low) <= 0)) throw damagedIndex();
    const tally = tallyOf(database, low, next ?? end);
    if (tally.count > size) throw damagedIndex();
    parts.push({ low, ...tally });
    found.count += tally.count;
    found.sum += tally.sum;
    low = next;
  }
  compare(found, whole);
  return parts;
}

function checkEntries(database: Database, check: EntryCheck, part: Part, end: Uint8Array): void {
  const sql = `SELECT key, rowid FROM kv WHERE ${WITHIN_BOUNDS} LIMIT ${PART_ROWS_MAX + 1}`;
  const found = { count: 0, sum: 0 };
  for (const entry of statementOf<IndexEntry>(database, sql).raw().all(part.low, end)) {
    check.checkEntry(entry);
    addRow(found, entry[1]);
  }
  compare(found, part);
}
