/**
 * Reads a page of a listing. With the whole table in the row cache, SQLite lists only the keys, from its index. That
 * spares it a page of the table for each key, and both threads the copying of the rows.
 */
import type { KeyDetail } from '../../protocol/key-range.ts';
import { copyValue } from '../../protocol/value.ts';
import type { Engine } from '../../storage/engine.ts';
import type { CachedRow } from '../../storage/hot-reads.ts';
import type { KeyPage, KeyPageRequest, ListedKey } from '../../storage/table/read/scans.ts';
import type { VisibleTable } from '../../storage/table/visible-table.ts';

export async function readPage(
  { store, table }: Pick<Engine, 'store' | 'table'>,
  request: KeyPageRequest,
): Promise<KeyPage> {
  const { detail, isComplete = false } = request;
  if ((detail === 'position' || detail === 'value') && !isComplete && table.cacheFill.isComplete) {
    const keys = await store.scan('keyPage', { ...request, detail: 'key' });
    const page = withCachedRows(keys, table, request);
    if (page !== undefined) return page;
  }
  return store.scan('keyPage', request);
}

/** Returns undefined unless the cache has each row as it was at the page's LSN. */
function withCachedRows(keys: KeyPage, table: VisibleTable, request: KeyPageRequest): KeyPage | undefined {
  const { detail, bytesMax, nowMs = -Infinity } = request;
  const entries: ListedKey[] = [];
  let valueBytes = 0;
  for (const entry of keys.entries) {
    let listed = entry;
    if (entry.isFolded !== true) {
      const row = table.cachedRow(entry.key);
      if (row === undefined || row.isAbsent || row.lsn > keys.lsn) return undefined;
      if ((row.expiresAtMs ?? Infinity) <= nowMs) return undefined;
      if (detail === 'value') valueBytes += row.valueEnd - row.valueStart;
      listed = listedOf(entry.key, row, detail);
    }
    if (valueBytes > bytesMax && entries.length > 0) return { lsn: keys.lsn, entries, isLast: false };
    entries.push(listed);
  }
  return { ...keys, entries };
}

function listedOf(key: string, row: CachedRow, detail: KeyDetail): ListedKey {
  const { lsn, expiresAtMs } = row;
  if (detail === 'position') return { key, lsn, expiresAtMs };
  return { key, value: copyValue(row.bytes, row.valueStart, row.valueEnd, row.isBinary), lsn, expiresAtMs };
}
