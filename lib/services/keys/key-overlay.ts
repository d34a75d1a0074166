/**
 * The writes in a key range that SQLite has not applied yet. A listing lays them over SQLite's rows, so that it
 * need not wait for the backlog.
 *
 * The overlay has the last write of each key, as of `lsn`. SQLite's other rows in the range are the same at every
 * LSN from `storedLsnMin` through `lsn`. So both together show the range at exactly `lsn`.
 */
import { MIB } from '../../base/limits.ts';
import { type KeyBounds, type KeyDetail, foldedKey } from '../../protocol/key-range.ts';
import { isPageKey } from '../../protocol/pages.ts';
import type { Value } from '../../protocol/value.ts';
import { summaryOf } from '../../protocol/value-summary.ts';
import type { KeyPage, KeyPageRequest, ListedKey } from '../../storage/table/scans.ts';
import type { VisibleTable } from '../../storage/table/visible-table.ts';

/** Each listing handles its whole overlay in the main thread. Beyond these limits, it waits for the older writes. */
export const OVERLAY_KEYS_MAX = 4096;
export const OVERLAY_VALUE_BYTES_MAX = 4 * MIB;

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
}

export class KeyOverlay {
  readonly lsn: number;
  /** The overlay lacks writes up to this LSN, so SQLite must have applied them. */
  readonly storedLsnMin: number;
  /** The written and deleted keys. Their rows in SQLite must be left out. */
  readonly keys = new Set<string>();
  readonly #puts: OverlayRow[] = [];

  constructor(table: VisibleTable, { bounds, pages, detail }: OverlayRequest) {
    this.lsn = table.visible.lsn;
    this.storedLsnMin = table.applied.lsn;
    const needsValues = detail === 'value' || detail === 'type';
    let valueBytes = 0;
    for (const { key, lsn, operation, unsearchedLsn } of table.pendingWithin(bounds)) {
      if (this.keys.has(key) || (pages === 'hidden' && isPageKey(key))) continue;
      if (needsValues) valueBytes += operation.end - operation.valueStart;
      if (this.keys.size === OVERLAY_KEYS_MAX || valueBytes > OVERLAY_VALUE_BYTES_MAX) {
        this.storedLsnMin = unsearchedLsn;
        return;
      }
      this.keys.add(key);
      if (!operation.isPut) continue;
      const value = needsValues ? operation.readValue() : '';
      this.#puts.push({ key, lsn, expiresAtMs: operation.expiresAtMs, value });
    }
  }

  /** Returns the overlay's rows that have not expired. */
  rowsAt(nowMs = -Infinity): readonly OverlayRow[] {
    return this.#puts.filter(({ expiresAtMs }) => expiresAtMs === null || expiresAtMs > nowMs);
  }

  /** @param stored SQLite's answer to `request`, without `keys`. */
  mergedWith(stored: KeyPage, request: KeyPageRequest): KeyPage {
    const { nowMs, prefix, delimiter, isReverse, limit, bytesMax, detail } = request;
    const rows = this.rowsAt(nowMs);
    if (rows.length === 0) return { ...stored, lsn: this.lsn };
    const candidates = [
      ...stored.entries.map((entry) => ({ bytes: Buffer.from(entry.key), entry: () => entry })),
      ...rows.map((row) => {
        const folded = foldedKey(row.key, prefix, delimiter);
        const entry = (): ListedKey =>
          folded === undefined ? entryOf(row, detail) : { key: folded, isFolded: true };
        return { bytes: Buffer.from(folded ?? row.key), entry };
      }),
    ].sort((one, other) => (isReverse ? -1 : 1) * Buffer.compare(one.bytes, other.bytes));
    // SQLite's next key is unknown, so nothing may follow the last one that it has returned.
    const lastKey = stored.isLast ? undefined : stored.entries.at(-1)!.key;
    const entries: ListedKey[] = [];
    let valueBytes = 0;
    for (const candidate of candidates) {
      const entry = candidate.entry();
      if (entry.key === entries.at(-1)?.key) continue;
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

function entryOf({ value, ...row }: OverlayRow, detail: KeyDetail): ListedKey {
  if (detail === 'key') return { key: row.key };
  if (detail === 'type') return { ...row, summary: summaryOf(Buffer.byteLength(value), value.toString()) };
  return detail === 'value' ? { ...row, value } : row;
}
