/**
 * Lists a range of keys in the order of their rows, for a bulk delete.
 *
 * Random keys are scattered over the table. In key order, each one would be read from a page of its own, and that
 * page would be rewritten for it alone. In row order, the table is read once from start to end, and the keys of one
 * page are deleted in the same transaction.
 */
import type { KeyBounds } from '../../../protocol/key-range.ts';
import type { KeyPage, KeyPageRequest, RowIds, Scanner } from './scans.ts';

export interface RowOrderRequest extends Pick<KeyPageRequest, 'bounds' | 'nowMs' | 'limit'> {
  readonly throughLsn: number;
}

/** This many row ids are sorted at a time. They take 8 MiB. */
const SORTED_ROWS_MAX = 2 ** 20;

/** Leaves out the pages of large values. A page of the listing may be empty. */
export async function* keysInRowOrder(
  store: Scanner,
  { bounds, limit, nowMs, throughLsn }: RowOrderRequest,
  countMax = SORTED_ROWS_MAX,
): AsyncGenerator<KeyPage, void> {
  for (let left: KeyBounds | undefined = bounds; left !== undefined;) {
    const { rowIds, rest }: RowIds = await store.scan('rowIds', { bounds: left, countMax });
    for (let start = 0; start < rowIds.length; start += limit) {
      const some = [...rowIds.subarray(start, start + limit)];
      const { lsn, keys } = await store.scan('keysOfRows', { rowIds: some, nowMs, throughLsn });
      const isLast = rest === undefined && start + limit >= rowIds.length;
      yield { lsn, entries: keys.map((key) => ({ key })), isLast };
    }
    left = rest;
  }
}
