/**
 * The writes in a key range that SQLite has not applied yet. A listing lays them over SQLite's rows, so that it
 * need not wait for the backlog.
 *
 * The overlay has the last write of each key, as of `lsn`. SQLite's other rows in the range are the same at every
 * LSN from `storedLsnMin` through `lsn`. So both together show the range at exactly `lsn`.
 * For a page, that holds only up to the page's end, so that a short page is cheap however many writes are pending.
 */
import { MIB } from '../../base/limits.ts';
import { compareKeys } from '../../protocol/key-order.ts';
import { type KeyBounds, type KeyDetail, foldedKey } from '../../protocol/key-range.ts';
import { isPageKey } from '../../protocol/pages.ts';
import type { Value } from '../../protocol/value.ts';
import { summaryOf } from '../../protocol/value-summary.ts';
import type { KeySearch } from '../../storage/table/write/pending-keys.ts';
import type { KeyPage, KeyPageRequest, ListedKey } from '../../storage/table/read/scans.ts';
import type { VisibleTable } from '../../storage/table/visible-table.ts';

/** Each listing handles its whole overlay in the main thread. Beyond these limits, it waits for the older writes. */
export const OVERLAY_KEYS_MAX = 4096;
export const OVERLAY_VALUE_BYTES_MAX = 4 * MIB;
/** A page handles its size in keys again for each doubling of the pending ones. This is enough for the largest backlog. */
const PAGE_SIZES_MAX = 12;
const PAGE_KEYS_MAX = 3 * OVERLAY_KEYS_MAX;

interface OverlayRow {
  readonly key: string;
  readonly lsn: number;
  readonly expiresAtMs: number | null;
  /** This is empty unless the listing's detail needs it. */
  readonly value: Value;
}

export interface OverlayRequest {
  readonly bounds: KeyBounds;
  readonly pages: 'hidden' | undefined;
  readonly detail: KeyDetail;
  /** Set if the listing needs only this many keys from one end of the range. */
  readonly head?: { readonly count: number; readonly isReverse: boolean } | undefined;
}

export class KeyOverlay {
  readonly lsn: number;
  /** The overlay lacks writes up to this LSN, so SQLite must have applied them. */
  readonly storedLsnMin: number;
  /** The written and deleted keys. Their rows in SQLite must be left out. */
  readonly keys = new Set<string>();
  /** The rows that have not expired. */
  readonly rows: OverlayRow[] = [];

  constructor(table: VisibleTable, { bounds, pages, detail, head }: OverlayRequest, nowMs = -Infinity) {
    this.lsn = table.visible.lsn;
    this.storedLsnMin = table.applied.lsn;
    const needsValues = detail === 'value' || detail === 'type';
    const search = { ...bounds, isReverse: head?.isReverse ?? false };
    const keysMax = Math.max(OVERLAY_KEYS_MAX, Math.min(PAGE_SIZES_MAX * (head?.count ?? 0), PAGE_KEYS_MAX));
    let valueBytes = 0;
    for (const { key, lsn, operation, unsearchedLsn } of table.pendingWithin(search)) {
      if (this.keys.has(key) || (pages === 'hidden' && isPageKey(key))) continue;
      if (needsValues) valueBytes += operation.end - operation.valueStart;
      if (this.keys.size === keysMax || valueBytes > OVERLAY_VALUE_BYTES_MAX) {
        this.storedLsnMin = unsearchedLsn;
        return;
      }
      this.keys.add(key);
      const { isPut, expiresAtMs } = operation;
      if (!isPut || (expiresAtMs ?? Infinity) <= nowMs) continue;
      if (needsValues) table.renewedValues.checkPending(key, lsn);
      this.rows.push({ key, lsn, expiresAtMs, value: needsValues ? operation.readValue() : '' });
      if (head !== undefined && this.rows.length === 2 * head.count) this.#narrow(search, head.count);
    }
  }

  /** Keeps the first `count` rows, and ends the search there, because the listing can't reach any later key. */
  #narrow(search: KeySearch, count: number): void {
    this.rows.sort(listingOrder(search.isReverse)).splice(count);
    search[search.isReverse ? 'low' : 'high'] = Buffer.from(this.rows.at(-1)!.key);
  }

  /** @param stored SQLite's answer to `request`, without `keys`. */
  mergedWith(stored: KeyPage, request: KeyPageRequest): KeyPage {
    const { prefix, delimiter, isReverse, limit, bytesMax, detail } = request;
    if (this.rows.length === 0) return { ...stored, lsn: this.lsn };
    const candidates = new Map<string, ListedKey>(stored.entries.map((entry) => [entry.key, entry]));
    for (const row of this.rows) {
      const folded = foldedKey(row.key, prefix, delimiter);
      candidates.set(
        folded ?? row.key,
        folded === undefined ? entryOf(row, detail) : { key: folded, isFolded: true },
      );
    }
    // SQLite's next key is unknown, so nothing may follow the last one that it has returned.
    const lastKey = stored.isLast ? undefined : stored.entries.at(-1)!.key;
    const entries: ListedKey[] = [];
    let valueBytes = 0;
    for (const entry of [...candidates.values()].sort(listingOrder(isReverse))) {
      valueBytes += Buffer.byteLength(entry.value ?? '');
      if (entries.length === limit || (valueBytes > bytesMax && entries.length > 0)) {
        return { lsn: this.lsn, entries, isLast: false };
      }
      entries.push(entry);
      if (entry.key === lastKey) break;
    }
    return { lsn: this.lsn, entries, isLast: stored.isLast };
  }
}

function listingOrder(isReverse: boolean): (one: ListedKey, other: ListedKey) => number {
  return (one, other) => (isReverse ? -1 : 1) * compareKeys(one.key, other.key);
}

function entryOf({ value, ...row }: OverlayRow, detail: KeyDetail): ListedKey {
  if (detail === 'key') return { key: row.key };
  if (detail === 'type') return { ...row, summary: summaryOf(Buffer.byteLength(value), value.toString()) };
  return detail === 'value' ? { ...row, value } : row;
}
