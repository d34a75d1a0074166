/** Pages of a table in memory, made the plain way. */
import { foldedKey } from '../../lib/protocol/key-range.ts';
import type { StoredRow } from '../../lib/protocol/row.ts';
import { isPageKey } from '../../lib/protocol/pages.ts';
import { summaryOf } from '../../lib/protocol/value-summary.ts';
import type { KeyPageRequest, ListedKey, ListedRange } from '../../lib/storage/table/read/scans.ts';

export type Listable = Pick<StoredRow, 'value' | 'lsn'> & Partial<Pick<StoredRow, 'expiresAtMs'>>;

export function keyPageOf(
  rows: ReadonlyMap<string, Listable>,
  request: KeyPageRequest,
): { readonly entries: readonly ListedKey[]; readonly isLast: boolean } {
  const { isReverse, limit, detail, bytesMax, prefix, delimiter } = request;
  const inOrder = keysWithin(rows, request);
  const entries: ListedKey[] = [];
  let bytes = 0;
  for (const key of isReverse ? inOrder.reverse() : inOrder) {
    const folded = foldedKey(key, prefix, delimiter);
    if (folded !== undefined && entries.at(-1)?.key === folded) continue;
    const { value, lsn, expiresAtMs = null } = rows.get(key)!;
    if (folded === undefined && (detail === 'value' || detail === 'type')) bytes += Buffer.byteLength(value);
    if (entries.length >= limit || (entries.length > 0 && bytes > bytesMax)) {
      return { entries, isLast: false };
    }
    entries.push(
      folded === undefined
        ? {
            key,
            ...(detail !== 'key' && { lsn, expiresAtMs }),
            ...(detail === 'value' && { value }),
            ...(detail === 'type' && { summary: summaryOf(Buffer.byteLength(value), value.toString()) }),
          }
        : { key: folded, isFolded: true },
    );
  }
  return { entries, isLast: true };
}

export function keysWithin(
  rows: ReadonlyMap<string, Listable>,
  { bounds: { low, high }, nowMs = -Infinity, throughLsn = Infinity, pages, exceptKeys }: ListedRange,
): string[] {
  return [...rows]
    .filter(([, { expiresAtMs, lsn }]) => (expiresAtMs ?? Infinity) > nowMs && lsn <= throughLsn)
    .filter(([key]) => pages === undefined || isPageKey(key) === (pages === 'only'))
    .filter(([key]) => exceptKeys?.has(key) !== true)
    .map(([key]) => Buffer.from(key))
    .filter((key) => Buffer.compare(key, low) >= 0 && Buffer.compare(key, high) < 0)
    .sort((one, other) => Buffer.compare(one, other))
    .map((key) => key.toString());
}
