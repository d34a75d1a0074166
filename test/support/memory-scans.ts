/** The scans of `MemoryStore`, on one state of its table. */
import { hash } from 'node:crypto';
import type { KeyBounds } from '../../lib/protocol/key-range.ts';
import { isPageKey } from '../../lib/protocol/pages.ts';
import { isSequence } from '../../lib/protocol/queue-warning.ts';
import type { StoredRow } from '../../lib/protocol/row.ts';
import { evictionSliceOf } from '../../lib/storage/table/read/eviction-slice.ts';
import type { Scans } from '../../lib/storage/table/read/scans.ts';
import { type SizedRow, usageSliceOf } from '../../lib/storage/table/read/usage-slice.ts';
import { keyPageOf, keysWithin } from './key-pages.ts';

type Rows = ReadonlyMap<string, StoredRow>;

export function scansOf(lsn: number, rows: Rows): Scans {
  const withIds = (rowIds: readonly number[]): (readonly [string, StoredRow])[] => {
    const wanted = new Set(rowIds);
    return [...rows].filter(([key]) => wanted.has(rowIdOf(key)));
  };
  return {
    keyPage: (request) => ({ lsn, ...keyPageOf(rows, request) }),
    countKeys: (range) => ({ lsn, count: keysWithin(rows, range).length }),
    countRows: () => rows.size,
    usageSlice: (request) => usageSliceOf(sizedRowsOf(rows, request.bounds), request),
    rowUsageSlice: () => undefined,
    evictionSlice: (request) => {
      const aged = sizedRowsOf(rows, request.bounds).map(([key, bytes, expiresAtMs]) => {
        const row = rows.get(key)!;
        return [
          key,
          bytes,
          row.lsn,
          expiresAtMs,
          Number(expiresAtMs === null && isSequence(row.value)),
        ] as const;
      });
      return evictionSliceOf(aged, (key) => rows.get(key)?.value, request);
    },
    rowIds: ({ bounds, countMax }) => {
      const keys = keysWithin(rows, { bounds, nowMs: undefined });
      const rest = keys.length > countMax ? { ...bounds, low: Buffer.from(keys[countMax]!) } : undefined;
      return { rowIds: Float64Array.from(keys.slice(0, countMax), rowIdOf).sort(), rest };
    },
    keysOfRows: ({ rowIds, nowMs = -Infinity, throughLsn }) => {
      const found = withIds(rowIds).filter(
        ([, row]) => row.lsn <= throughLsn && (row.expiresAtMs ?? Infinity) > nowMs,
      );
      return { lsn, keys: found.map(([key]) => key).filter((key) => !isPageKey(key)) };
    },
    storedKeys: ({ rows: range, limit, ...listed }) => {
      const keys = keysWithin(rows, { ...listed, pages: 'hidden' })
        .filter((key) => rowIdOf(key) >= (range?.fromRowId ?? 0))
        .toSorted((one, other) => rowIdOf(one) - rowIdOf(other));
      const next =
        keys.length > limit ? { fromRowId: rowIdOf(keys[limit]!), throughRowId: 2 ** 48 } : undefined;
      return { lsn, keys: keys.slice(0, limit), next };
    },
    deadlineSlice: ({ beforeMs }) => {
      const due = [...rows].filter(([, row]) => (row.expiresAtMs ?? Infinity) < beforeMs);
      return { deadlines: due.flatMap(([key, row]) => [row.expiresAtMs!, rowIdOf(key)]), next: undefined };
    },
    dueRows: ({ rowIds, untilMs }) =>
      withIds(rowIds)
        .map(([key, row]) => [rowIdOf(key), key, row.expiresAtMs ?? Infinity] as const)
        .filter(([, , expiresAtMs]) => expiresAtMs <= untilMs)
        .sort((one, other) => one[2] - other[2]),
  };
}

/** A key keeps its row when it is overwritten, and the order of the rows is unlike that of the keys. */
export function rowIdOf(key: string): number {
  return hash('md5', key, 'buffer').readUIntBE(0, 6);
}

export function sizedRowsOf(rows: Rows, bounds: KeyBounds): readonly SizedRow[] {
  return keysWithin(rows, { bounds, nowMs: undefined }).map((key) => {
    const { value, expiresAtMs } = rows.get(key)!;
    return [key, Buffer.byteLength(key) + Buffer.byteLength(value), expiresAtMs];
  });
}
