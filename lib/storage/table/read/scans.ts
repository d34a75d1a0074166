/**
 * The queries that read many rows of the table. Each is one short read of one state, which includes everything applied
 * so far. A new one needs an entry here, in sqlite/read/sqlite-scans.ts, and in the tests' `MemoryStore`.
 */
import { type KeyBounds, type KeyDetail, boundsOfKey } from '../../../protocol/key-range.ts';
import type { ValueSummary } from '../../../protocol/value-summary.ts';
import type { Value } from '../../../protocol/value.ts';
import type { EvictionSlice, EvictionSliceRequest } from './eviction-slice.ts';
import type { RowRange, RowUsageRequest, RowUsageSlice } from './row-usage.ts';
import type { UsageSlice, UsageSliceRequest } from './usage-slice.ts';

export interface Scans {
  /** Lists one page of keys in byte order. */
  keyPage(request: KeyPageRequest): KeyPage;
  countKeys(range: ListedRange): { readonly lsn: number; readonly count: number };
  /** Counts all rows, also expired ones and pages. */
  countRows(request: undefined): number;
  /** Sums up the first rows of a range by folder. */
  usageSlice(request: UsageSliceRequest): UsageSlice;
  /** Works like `usageSlice` in row order. Returns undefined in place of the first slice if key order is faster. */
  rowUsageSlice(request: RowUsageRequest): RowUsageSlice | undefined;
  /** Judges the first rows of a range for eviction. */
  evictionSlice(request: EvictionSliceRequest): EvictionSlice;
  rowIds(request: RowIdsRequest): RowIds;
  /** A key outside the range may have taken one of these row ids since. Its LSN is above `throughLsn`. */
  keysOfRows(request: KeysOfRowsRequest): KeysOfRows;
  /** Lists the keys of a range among the next rows, without pages. It lists none if key order is faster. */
  storedKeys(request: StoredKeysRequest): StoredKeys;
  /** Finds the next rows that expire before `beforeMs`, in row order. */
  deadlineSlice(request: DeadlineSliceRequest): DeadlineSlice;
  /** Returns those of the rows that still exist, and expire at or before `untilMs`. The earliest comes first. */
  dueRows(request: DueRowsRequest): readonly DueRow[];
}

export type ScanName = keyof Scans;
export type ScanRequest<Name extends ScanName> = Parameters<Scans[Name]>[0];
export type ScanResult<Name extends ScanName> = ReturnType<Scans[Name]>;

export interface Scanner {
  /** @throws ShiplogError `store-failed`. */
  scan<Name extends ScanName>(name: Name, request: ScanRequest<Name>): Promise<ScanResult<Name>>;
}

export interface ListedRange {
  readonly bounds: KeyBounds;
  /**
   * Keys that have expired by this time are left out. Undefined if no key in the table has an expiry time.
   */
  readonly nowMs: number | undefined;
  /** Keys that were last written after this LSN are left out. */
  readonly throughLsn?: number | undefined;
  /** These keys, which must be within `bounds`, are left out. */
  readonly exceptKeys?: ReadonlySet<string>;
  /** What becomes of the pages of large values (see `protocol/pages`). By default, they count as any other key. */
  readonly pages?: 'hidden' | 'only' | undefined;
}

export interface KeyPageRequest extends ListedRange {
  readonly isReverse: boolean;
  readonly limit: number;
  readonly detail: KeyDetail;
  /** The maximum total size of the page's values, also of those that it only summarizes. A page of one entry may exceed it. */
  readonly bytesMax: number;
  /**
   * `prefix` and `delimiter` group keys like directories. Keys that are equal up to the first delimiter after
   * the prefix are listed as one entry. Without a delimiter, `prefix` is unused.
   *
   * For example, with the prefix `a/` and the delimiter `/`, the keys `a/b/1` and `a/b/2` are listed as
   * `a/b/`.
   */
  readonly prefix: string;
  readonly delimiter: string | undefined;
  /**
   * For a caller that must not miss a key, even in a damaged table. The store then proves the page complete, which
   * waits for its running transaction. Such a listing goes forward, and has no delimiter, `nowMs` or `throughLsn`,
   * because those would trust rows that nothing has checked.
   */
  readonly isComplete?: boolean | undefined;
}

export interface ListedKey {
  readonly key: string;
  readonly lsn?: number;
  readonly expiresAtMs?: number | null;
  readonly value?: Value;
  readonly summary?: ValueSummary;
  /** If true, this entry stands for all keys that start with `key`. */
  readonly isFolded?: true;
}

export interface KeyPage {
  /** The LSN of the table state that the page was read from. */
  readonly lsn: number;
  readonly entries: readonly ListedKey[];
  readonly isLast: boolean;
}

export interface RowIdsRequest {
  readonly bounds: KeyBounds;
  readonly countMax: number;
}

export interface RowIds {
  /** The ids of the range's first keys, sorted by id. */
  readonly rowIds: Float64Array;
  /** The part of the range that is left, if any. */
  readonly rest: KeyBounds | undefined;
}

export interface KeysOfRowsRequest {
  readonly nowMs: number | undefined;
  readonly throughLsn: number;
  readonly rowIds: readonly number[];
}

export interface KeysOfRows {
  readonly lsn: number;
  readonly keys: readonly string[];
}

export interface StoredKeysRequest extends Pick<KeyPageRequest, 'bounds' | 'nowMs' | 'exceptKeys' | 'limit'> {
  /** Undefined at the beginning. */
  readonly rows: RowRange | undefined;
}

export interface StoredKeys extends KeysOfRows {
  /** The rows that are left, if any. */
  readonly next: RowRange | undefined;
}

export interface DeadlineSliceRequest {
  /** The `next` of the previous slice, or undefined at the beginning. */
  readonly after: number | undefined;
  readonly beforeMs: number;
  /** The slice reads about this many rows. */
  readonly countMax: number;
}

export interface DeadlineSlice {
  /** The expiry time and the row id of each row, in turn. */
  readonly deadlines: readonly number[];
  /** Undefined if no rows are left. */
  readonly next: number | undefined;
}

export interface DueRowsRequest {
  readonly rowIds: readonly number[];
  readonly untilMs: number;
}

/** A damaged row has its key here only if it has expired beyond doubt. */
export type DueRow = readonly [rowId: number, key: string | null, expiresAtMs: number, state?: 'damaged'];

/** Returns the part of a listing's range that its page has covered. */
export function boundsOfPage(
  { bounds, isReverse }: KeyPageRequest,
  { entries, isLast }: { readonly entries: readonly (ListedKey | string)[]; readonly isLast: boolean },
): KeyBounds {
  const last = entries.at(-1);
  if (isLast || last === undefined) return bounds;
  const { low, high } = boundsOfKey(typeof last === 'string' ? last : last.key);
  return isReverse ? { ...bounds, low } : { ...bounds, high };
}
