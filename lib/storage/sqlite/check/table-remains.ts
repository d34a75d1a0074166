/** What SQLite can still tell of a damaged table: its position, how many rows it should have, and their keys. */
import SqliteDatabase, { type Database } from 'better-sqlite3';
import { ShiplogError, isShiplogError } from '../../../base/errors.ts';
import { upperBoundOf } from '../../../protocol/key-range.ts';
import type { AppliedState } from '../../table/store.ts';
import { TABLE_FORMAT, readAppliedState } from '../format/schema.ts';
import { openReader } from '../format/sqlite-connection.ts';
import { formatOf } from '../format/table-migration.ts';

/** The keys between two others. Null stands for no bound. */
export interface KeyGap {
  readonly after: string | null;
  readonly before: string | null;
}

export const ALL_KEYS: KeyGap = { after: null, before: null };

/** Each member is undefined if damage hides it. */
export interface TableSummary {
  readonly applied?: AppliedState | undefined;
  readonly rowCount?: number | undefined;
  readonly indexedCount?: number | undefined;
}

const END = upperBoundOf('');

/** @throws ShiplogError `data-directory-invalid` for a table of an older format, whose rows have no checksums. */
export function summarizeTable(path: string): TableSummary {
  const database = unlessUnreadable(() => openReader(path));
  if (database === undefined) return {};
  const countOf = (rows: string): number | undefined =>
    unlessUnreadable(() => database.prepare<[], number>(`SELECT count(*) FROM ${rows}`).pluck().get());
  try {
    if (formatOf(database) < TABLE_FORMAT) {
      throw new ShiplogError(
        'data-directory-invalid',
        `${path} is from a release before 2.0, so its rows have no checksums that tell the sound ones`,
      );
    }
    return {
      applied: unlessUnreadable(() => readAppliedState(database)),
      rowCount: countOf('kv NOT INDEXED'),
      indexedCount: countOf("kv WHERE key >= ''"),
    };
  } finally {
    database.close();
  }
}

/**
 * Yields the keys of the index, and the gaps where it can't be read. After a bad page, it looks for a readable place
 * further on, and reads backwards from there to the other side of the damage.
 */
export function* indexedKeysOf(path: string): Generator<string | KeyGap, void> {
  const database = unlessUnreadable(() => openReader(path));
  if (database === undefined) return yield ALL_KEYS;
  try {
    for (let from: Buffer = Buffer.alloc(0); ;) {
      const ahead = yield* keysWithin(database, from, END, 'ASC');
      if (ahead.isComplete) return;
      const low = ahead.lastKey === null ? from : Buffer.from(`${ahead.lastKey}\0`);
      const next = firstReadableKey(database, Buffer.compare(low, from) > 0 ? low : from);
      const behind = yield* keysWithin(database, low, next ?? END, 'DESC');
      yield { after: ahead.lastKey, before: behind.lastKey ?? next?.toString() ?? null };
      if (next === undefined) return;
      from = next;
    }
  } finally {
    database.close();
  }
}

function* keysWithin(
  database: Database,
  low: Buffer,
  high: Buffer,
  order: 'ASC' | 'DESC',
): Generator<string, { readonly lastKey: string | null; readonly isComplete: boolean }> {
  const select = database.prepare<[Buffer, Buffer]>(
    `SELECT key FROM kv WHERE key >= CAST(? AS TEXT) AND key < CAST(? AS TEXT) ORDER BY key ${order}`,
  );
  let lastKey: string | null = null;
  try {
    for (const key of select.pluck().iterate(low, high)) yield (lastKey = String(key));
    return { lastKey, isComplete: true };
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    return { lastKey, isComplete: false };
  }
}

/** Searches behind ever shorter prefixes of `low`, and then behind each higher first byte. */
function firstReadableKey(database: Database, low: Buffer): Buffer | undefined {
  const select = database.prepare<[Buffer], Buffer>(
    'SELECT CAST(key AS BLOB) FROM kv WHERE key >= CAST(? AS TEXT) ORDER BY key LIMIT 1',
  );
  const starts = Array.from(low, (_, cut) => Buffer.concat([low.subarray(0, low.length - cut), END]));
  for (let byte = (low[0] ?? 0) + 1; byte < END[0]!; byte += 1) starts.push(Buffer.of(byte));
  for (const start of starts) {
    const key = unlessUnreadable(() => select.pluck().get(start));
    if (key != null && Buffer.compare(key, low) > 0) return key;
  }
  return undefined;
}

function unlessUnreadable<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (isUnreadable(error)) return undefined;
    throw error;
  }
}

/** Damage can cause almost any error, such as a failed assertion about the epochs. Missing access is no damage. */
function isUnreadable(error: unknown): boolean {
  if (error instanceof SqliteDatabase.SqliteError) {
    return !/^SQLITE_(CANTOPEN|READONLY|BUSY)/.test(error.code);
  }
  const { code } = error as { readonly code?: unknown };
  return isShiplogError(error, 'data-directory-invalid') || code === 'ERR_ASSERTION';
}
