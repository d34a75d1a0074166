/**
 * A row, or a write of one, as a record of an external sort. The record has the row's key, and this value:
 *
 *     kind (1) | LSN (f64) | expiry time (f64, NaN for none) | the row's value
 */
import type { ExternalSort } from '../../../env/sort/external-sort.ts';
import type { SortedRecord } from '../../../env/sort/run.ts';

/** A renewal and a delete have no value. */
export const RECORD_KIND = { text: 0, binary: 1, renewal: 2, delete: 3 } as const;

export interface RowRecord {
  readonly kind: number;
  readonly lsn: number;
  readonly expiresAtMs: number | null;
  readonly value: Buffer;
}

const HEAD = { lsnAt: 1, expiryAt: 9, bytes: 17 };
const head = Buffer.alloc(HEAD.bytes);

export function addRowRecord(sort: ExternalSort, key: string | Uint8Array, row: RowRecord): void {
  head[0] = row.kind;
  head.writeDoubleLE(row.lsn, HEAD.lsnAt);
  head.writeDoubleLE(row.expiresAtMs ?? NaN, HEAD.expiryAt);
  sort.add(key, head, row.value);
}

export function readRowRecord({
  bytes,
  keyStart,
  valueStart,
  end,
}: SortedRecord): RowRecord & { readonly key: Buffer } {
  const expiresAtMs = bytes.readDoubleLE(valueStart + HEAD.expiryAt);
  return {
    key: bytes.subarray(keyStart, valueStart),
    kind: bytes[valueStart]!,
    lsn: bytes.readDoubleLE(valueStart + HEAD.lsnAt),
    expiresAtMs: Number.isNaN(expiresAtMs) ? null : expiresAtMs,
    value: bytes.subarray(valueStart + HEAD.bytes, end),
  };
}
