/**
 * Lists, counts and measures keys in byte order, one page at a time.
 *
 * All keys of a page come from the same moment. No transaction stays open between pages. The time to read a
 * page is proportional to the page's size.
 */
import type { Database, Statement } from 'better-sqlite3';
import {
  type KeyBounds,
  type KeyDetail,
  boundsOfKey,
  upperBoundOf,
  foldedKey,
} from '../../../protocol/key-range.ts';
import { COLLECTION_MARK } from '../../../protocol/collection-mark.ts';
import type { Value } from '../../../protocol/value.ts';
import { summaryOf } from '../../../protocol/value-summary.ts';
import { PAGE_ID_LENGTH, isPageKey } from '../../../protocol/pages.ts';
import { EntryCheck, type EntryWitness, NO_HINTS } from '../check/entry-check.ts';
import { WITHIN_BOUNDS } from '../check/key-index.ts';
import { statementOf } from '../format/statement-cache.ts';
import { BLOCK_ROWS, IN_BLOCK } from '../format/expiry-blocks.ts';
import { HAS_PAGE_MARK, IS_PAGE, hasHadPages, readAppliedState } from '../format/schema.ts';
import { BYTES_FIELD, UNCHECKED_FIELDS, VALUE_FIELD, checkedRow } from '../format/row-columns.ts';
import {
  type KeyPage,
  type KeyPageRequest,
  type ListedKey,
  type ListedRange,
  boundsOfPage,
} from '../../table/read/scans.ts';
import {
  type SizedRow,
  type UsageSlice,
  type UsageSliceRequest,
  usageSliceOf,
} from '../../table/read/usage-slice.ts';

/**
 * Between threads, an entry that has only a key is sent as a string, which is three times as fast as an
 * object.
 */
export type SentKeyPage = Omit<KeyPage, 'entries'> & { readonly entries: readonly (ListedKey | string)[] };

const EXPIRED = 'expires_at_ms <= @nowMs';
const DUE_BLOCKS = 'expiry_blocks WHERE earliest_ms <= @nowMs';
/** Reads the rows of the due blocks, in the table's order. A further condition can follow. */
const EXPIRED_ROWS =
  `expiry_blocks CROSS JOIN kv NOT INDEXED ON ${IN_BLOCK} ` +
  `WHERE block IN (SELECT block FROM ${DUE_BLOCKS}) AND ${EXPIRED}`;

/**
 * The ways to leave out expired keys. Usually few blocks are due (see expiry-blocks.ts), so finding all expired rows
 * there is cheaper than reading each listed row. If there are many, a listing reads its own rows, so that keys
 * outside its range cost it little.
 */
const UNEXPIRED = {
  'by-block': `rowid NOT IN (SELECT kv.rowid FROM ${EXPIRED_ROWS})`,
  // The row is not checked, so its block has to confirm that it has expired.
  'by-row': `((${EXPIRED}) IS NOT TRUE OR NOT EXISTS (SELECT 1 FROM ${DUE_BLOCKS} AND block = kv.rowid >> ${Math.log2(BLOCK_ROWS)}))`,
} as const;
type ExpiryCheck = keyof typeof UNEXPIRED;

/** Each source ends so that a further condition can follow. */
const MARKED_KEYS = `kv INDEXED BY kv_marked WHERE ${HAS_PAGE_MARK} AND`;
const SOURCES = {
  all: 'kv WHERE',
  pages: `${MARKED_KEYS} ${IS_PAGE} = 1 AND`,
  /** Ordinary keys that contain the page marker. No other key can sort among the pages of a collection. */
  lookalikes: `${MARKED_KEYS} ${IS_PAGE} = 0 AND`,
} as const;

/** Reading a block's rows, which share pages, costs about as much as looking up this many scattered rows. */
const LOOKUPS_PER_BLOCK = 4;
const FIRST_PROBE_ROWS = 1_000;
/** Usually fewer blocks are due. Checking more would slow down every listing beside many expired keys. */
const CHECKED_BLOCKS_MAX = 32;
const CHECKED_ROWS_MAX = 256;

export function readKeyPage(database: Database, request: KeyPageRequest, hints = NO_HINTS): SentKeyPage {
  return inOneState(database, () => {
    const page = filledPage(database, request, hints);
    checkDueRows(database, boundsOfPage(request, page), request.nowMs, EXPIRED);
    return { lsn: readAppliedState(database).lsn, entries: page.entries, isLast: page.isLast };
  });
}

/** A damaged bound in `expiry_blocks` lets expired rows into a page. Those with values are checked, so they can tell. */
function filledPage(database: Database, request: KeyPageRequest, hints: EntryWitness): PageBuilder {
  const page = new PageBuilder(database, request, hints);
  page.fill();
  const { detail, nowMs, exceptKeys = [] } = request;
  if (detail !== 'value' || nowMs === undefined) return page;
  const expired = (page.entries as ListedKey[]).filter((entry) => (entry.expiresAtMs ?? Infinity) <= nowMs);
  if (expired.length === 0) return page;
  const keys = new Set([...exceptKeys, ...expired.map(({ key }) => key)]);
  return filledPage(database, { ...request, exceptKeys: keys }, hints);
}

export function countKeys(
  database: Database,
  range: ListedRange,
  hints = NO_HINTS,
): { readonly lsn: number; readonly count: number } {
  return inOneState(database, () => {
    new EntryCheck(database, hints).checkCounted(range.bounds);
    checkDueRows(database, range.bounds, range.nowMs, 'true');
    const countByRow = counterOf(database, range);
    // Pages have their expiry times in their index, and only the rows have the LSNs.
    const isByRow =
      range.pages === 'only' ||
      range.throughLsn !== undefined ||
      affordableSearches(database, range, Infinity) === 0;
    let count = isByRow ? countByRow(range.bounds) : countByBlock(database, range);
    for (const key of range.exceptKeys ?? []) count -= countByRow(boundsOfKey(key));
    return { lsn: readAppliedState(database).lsn, count };
  });
}

/**
 * A listing or a count takes the expiry times in due blocks as they are, so this checks the first of those rows.
 * @throws DamagedRowError
 */
function checkDueRows(
  database: Database,
  { low, high }: KeyBounds,
  nowMs: number | undefined,
  which: string,
): void {
  if (nowMs === undefined || !hasDueBlocks(database, nowMs)) return;
  const blocks = `SELECT block FROM ${DUE_BLOCKS} LIMIT ${CHECKED_BLOCKS_MAX}`;
  const rows = `(${blocks}) CROSS JOIN kv NOT INDEXED ON ${IN_BLOCK} WHERE ${WITHIN_BOUNDS} AND ${IS_SMALL} AND ${which}`;
  const select = statementOf<SelectedRow>(
    database,
    `SELECT ${COLUMNS.value} FROM ${rows} LIMIT ${CHECKED_ROWS_MAX}`,
  );
  for (const row of select.raw().all({ nowMs }, low, high)) entryOf(row, 'value');
}

/** Counts all keys in the index, and subtracts the expired ones. */
function countByBlock(database: Database, range: ListedRange): number {
  const { bounds, nowMs, pages } = range;
  const allCount = counterOf(database, { bounds, nowMs: undefined })(bounds);
  const pageCount = pages === undefined ? 0 : counterOf(database, { ...range, pages: 'only' })(bounds);
  const expiredRows = `${EXPIRED_ROWS} AND ${WITHIN_BOUNDS}`;
  const expiredCount = statementOf<number>(database, `SELECT count(*) FROM ${expiredRows}`)
    .pluck()
    .get({ nowMs: nowMs ?? null }, bounds.low, bounds.high)!;
  return allCount - pageCount - expiredCount;
}

/** Returns a function that counts keys as `range` asks, but within other bounds. */
function counterOf(database: Database, range: ListedRange): (bounds: KeyBounds) => number {
  const counterIn = (source: string) => {
    const sql = `SELECT count(*) FROM ${source} ${conditionOf(range)}`;
    const statement = statementOf<number>(database, sql).pluck();
    return (bounds: KeyBounds): number => statement.get(...parametersOf({ ...range, bounds }))!;
  };
  const countPages = range.pages !== undefined && hasHadPages(database) ? counterIn(SOURCES.pages) : () => 0;
  const countAll = counterIn(SOURCES.all);
  return range.pages === 'only' ? countPages : (bounds) => countAll(bounds) - countPages(bounds);
}

export function readUsageSlice(database: Database, request: UsageSliceRequest): UsageSlice {
  // The query includes expired keys, so that a long run of them can't prolong the read.
  const range = { bounds: request.bounds, nowMs: undefined };
  const statement = database.prepare<unknown[], SizedRow>(
    `SELECT key, ${BYTES_FIELD}, expires_at_ms FROM kv WHERE ${conditionOf(range)} ORDER BY key`,
  );
  return usageSliceOf(statement.raw().iterate(...parametersOf(range)), request);
}

function conditionOf({ nowMs, throughLsn }: ListedRange, expiryCheck: ExpiryCheck = 'by-row'): string {
  const conditions = [WITHIN_BOUNDS];
  if (nowMs !== undefined) conditions.push(UNEXPIRED[expiryCheck]);
  if (throughLsn !== undefined) conditions.push('lsn <= ?');
  return conditions.join(' AND ');
}

/**
 * Returns how many searches for expired keys in the due blocks cost as much as reading the range's rows, up to
 * `rowCountMax` of them. It counts rows and blocks only as far as the smaller of the two requires.
 */
function affordableSearches(database: Database, range: ListedRange, rowCountMax: number): number {
  const { bounds, nowMs } = range;
  if (nowMs === undefined || !hasDueBlocks(database, nowMs)) return Infinity;
  for (let probe = FIRST_PROBE_ROWS; ; probe *= 8) {
    const rows = `kv WHERE ${WITHIN_BOUNDS}`;
    const rowCount = countUpTo(database, Math.min(probe, rowCountMax), rows, [bounds.low, bounds.high]);
    const budget = Math.floor(rowCount / LOOKUPS_PER_BLOCK);
    const searchCount = Math.floor(budget / countUpTo(database, budget + 1, DUE_BLOCKS, [{ nowMs }]));
    if (searchCount > 0 || rowCount < probe) return searchCount;
  }
}

function hasDueBlocks(database: Database, nowMs: number): boolean {
  return statementOf(database, `SELECT 1 FROM ${DUE_BLOCKS}`).get({ nowMs }) !== undefined;
}

function countUpTo(database: Database, countMax: number, rows: string, parameters: unknown[]): number {
  const sql = `SELECT count(*) FROM (SELECT 1 FROM ${rows} LIMIT ?)`;
  return statementOf<number>(database, sql)
    .pluck()
    .get(...parameters, countMax)!;
}

function parametersOf({ bounds: { low, high }, nowMs, throughLsn }: ListedRange): readonly unknown[] {
  return [{ nowMs }, low, high, ...(throughLsn === undefined ? [] : [throughLsn])];
}

/** A listing of keys has only the first column. The value is null if the listing skips it. */
type SelectedRow = readonly [
  key: string,
  value: Value | null,
  lsn: number,
  expiresAtMs: number | null,
  checksum: number,
  valueBytes: number,
];

/** A listing that needs no values still reads those up to this size, in order to check their rows. */
const IS_SMALL = 'octet_length(value) <= 1024';
const valueIf = (condition: string): string => `CASE WHEN ${condition} THEN ${VALUE_FIELD} END`;
const COLUMNS: Readonly<Record<KeyDetail, string>> = {
  key: 'key',
  position: `key, ${valueIf(IS_SMALL)}, lsn, expires_at_ms, digest`,
  type: `key, ${valueIf(`${IS_SMALL} OR value GLOB '${COLLECTION_MARK}*'`)}, lsn, expires_at_ms, digest, octet_length(value)`,
  value: `key, ${UNCHECKED_FIELDS}`,
};
/** The index of pages has these columns, so their rows are not read. */
const PAGE_POSITION_COLUMNS = 'key, NULL, lsn, expires_at_ms';

class PageBuilder {
  entries: (ListedKey | string)[] = [];
  isLast = false;
  readonly #database: Database;
  readonly #request: KeyPageRequest;
  readonly #check: EntryCheck;
  #bounds: KeyBounds;
  #bytes = 0;

  constructor(database: Database, request: KeyPageRequest, hints: EntryWitness) {
    this.#check = new EntryCheck(database, hints, request.isReverse);
    this.#database = database;
    this.#request = request;
    this.#bounds = request.bounds;
  }

  fill(): void {
    const { detail, isReverse, prefix, delimiter, limit, pages, exceptKeys } = this.#request;
    const hasPages = pages !== undefined && this.#hasPagesInBounds();
    if (pages === 'only' && !hasPages) {
      this.isLast = true;
      return;
    }
    this.#check.checkStart(this.#bounds);
    const skipsPages = pages === 'hidden' && hasPages;
    const source = pages === 'only' ? SOURCES.pages : SOURCES.all;
    const columns = pages === 'only' && detail === 'position' ? PAGE_POSITION_COLUMNS : COLUMNS[detail];
    // Any detail but the key comes from the row, which has the expiry time too.
    let searches = detail === 'key' ? affordableSearches(this.#database, this.#request, limit) : 0;
    const [byBlock, byRow] = (['by-block', 'by-row'] as const).map((check) =>
      statementOf<SelectedRow>(
        this.#database,
        `SELECT ${columns} FROM ${source} ${conditionOf(this.#request, check)} ORDER BY ` +
          `key${isReverse ? ' DESC' : ''} LIMIT ?`,
      ).raw(),
    );
    // Each jump runs the query anew, and so repeats its search of the due blocks.
    const nextStatement = (): Statement<unknown[], SelectedRow> => ((searches -= 1) >= 0 ? byBlock! : byRow!);
    const skipsKeys = skipsPages || (exceptKeys?.size ?? 0) > 0;
    if (delimiter === undefined && (detail === 'key' || detail === 'position') && !skipsKeys) {
      // Only `limit` decides where this page ends, so fetch it in one call, which is faster than iterating.
      // One extra row shows whether more follow.
      const statement = detail === 'key' ? nextStatement().pluck() : nextStatement();
      const rows: (SelectedRow | string)[] = statement.all(...parametersOf(this.#request), limit + 1);
      const keys = rows.map((row) => (Array.isArray(row) ? (row as SelectedRow)[0] : (row as string)));
      for (const key of keys) this.#check.checkKey(key);
      if (rows.length <= limit) this.#end(keys.at(-1));
      this.entries = rows
        .slice(0, limit)
        .map((row) => (typeof row === 'string' ? row : entryOf(row, detail)));
      return;
    }
    for (;;) {
      let lastKey: string | undefined;
      let folded: string | undefined;
      let pageKey: string | undefined;
      const parameters = parametersOf({ ...this.#request, bounds: this.#bounds });
      for (const row of nextStatement().iterate(...parameters, NO_LIMIT)) {
        const key = row[0];
        this.#check.checkKey(key);
        lastKey = key;
        if (skipsPages && isPageKey(key)) {
          pageKey = key;
          break;
        }
        if (exceptKeys?.has(key) === true) continue;
        folded = foldedKey(key, prefix, delimiter);
        if (this.#isFull(folded === undefined ? valueBytesOf(row, detail) : 0)) return;
        if (folded !== undefined) break;
        this.entries.push(entryOf(row, detail));
      }
      if (pageKey !== undefined) this.#jumpOverPages(pageKey);
      else if (folded !== undefined) this.#jumpOver(folded);
      else return this.#end(lastKey);
    }
  }

  /** @param lastKey the last key that was read since the last jump. */
  #end(lastKey: string | undefined): void {
    this.#check.checkEnd(this.#bounds, lastKey);
    this.isLast = true;
  }

  #hasPagesInBounds(): boolean {
    return hasHadPages(this.#database) && this.#firstKeyOf(SOURCES.pages, this.#bounds) !== undefined;
  }

  /**
   * Continues behind this page and the other pages of its root, or at an ordinary key that sorts among them.
   */
  #jumpOverPages(pageKey: string): void {
    const { low, high } = this.#bounds;
    const prefix = pageKey.slice(0, -PAGE_ID_LENGTH);
    if (this.#request.isReverse) {
      const rest = { low: Buffer.from(prefix), high: Buffer.from(pageKey) };
      const key = this.#firstKeyOf(SOURCES.lookalikes, rest);
      this.#bounds = { low, high: key === undefined ? rest.low : Buffer.from(`${key}\0`) };
    } else {
      const rest = { low: Buffer.from(pageKey), high: upperBoundOf(prefix) };
      const key = this.#firstKeyOf(SOURCES.lookalikes, rest);
      this.#bounds = { low: key === undefined ? rest.high : Buffer.from(key), high };
    }
  }

  /** Returns the first key in the direction of the listing. */
  #firstKeyOf(source: string, { low, high }: KeyBounds): string | undefined {
    const order = this.#request.isReverse ? 'DESC' : 'ASC';
    const sql = `SELECT key FROM ${source} ${WITHIN_BOUNDS} ORDER BY key ${order} LIMIT 1`;
    return statementOf<string>(this.#database, sql).pluck().get(low, high);
  }

  /**
   * Returns true if the next entry does not fit. Read that entry first, so that a client never fetches a next
   * page that turns out to be empty.
   */
  #isFull(valueBytes: number): boolean {
    const { limit, bytesMax } = this.#request;
    this.#bytes += valueBytes;
    return this.entries.length >= limit || (this.#bytes > bytesMax && this.entries.length > 0);
  }

  /** Lists all keys that start with `folded` as one entry, and continues after them. */
  #jumpOver(folded: string): void {
    this.entries.push({ key: folded, isFolded: true });
    const { low, high } = this.#bounds;
    this.#bounds = this.#request.isReverse
      ? { low, high: Buffer.from(folded) }
      : { low: upperBoundOf(folded), high };
  }
}

function valueBytesOf(row: SelectedRow, detail: KeyDetail): number {
  if (detail === 'value') return Buffer.byteLength(row[1]!);
  return detail === 'type' ? row[5] : 0;
}

/** @throws DamagedRowError */
function entryOf(row: SelectedRow, detail: KeyDetail): ListedKey {
  if (detail === 'key') return { key: row[0] };
  const [key, value, lsn, expiresAtMs, checksum, valueBytes] = row;
  if (detail === 'value') return checkedRow(key, [value!, lsn, expiresAtMs, checksum]);
  if (value !== null) checkedRow(key, [value, lsn, expiresAtMs, checksum]);
  if (detail === 'position') return { key, lsn, expiresAtMs };
  return { key, lsn, expiresAtMs, summary: summaryOf(valueBytes, value?.toString()) };
}

const NO_LIMIT = -1;

/** The rows and the LSN that `read` sees come from one moment, even if the writer commits meanwhile. */
function inOneState<Result>(database: Database, read: () => Result): Result {
  database.exec('BEGIN');
  try {
    return read();
  } finally {
    database.exec('ROLLBACK');
  }
}
