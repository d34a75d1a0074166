/** Finds the writes of some keys in a batch of the log, without decoding the other operations. */
import type { KeyBounds } from '../../protocol/key-range.ts';
import type { Batch, RenewOperation } from '../../protocol/operation.ts';
import { OperationCursor, decodeRenewal } from '../../protocol/operation-codec.ts';
import type { StoredRow } from '../../protocol/row.ts';
import type { LogSpan } from './log-spans.ts';

/** The row that a renewal leaves. Its value is that of the key's previous row. */
export interface RenewedRow extends Omit<StoredRow, 'value'> {
  readonly value?: undefined;
  readonly renewal: RenewOperation;
}

export type LoggedRow = StoredRow | RenewedRow;

/** Gives a renewed row its value, if that is known. Returns any other row as it is. */
export function withValue(row: LoggedRow | null, value: StoredRow['value'] | undefined): LoggedRow | null {
  if (row === null || row.value !== undefined || value === undefined) return row;
  return { value, lsn: row.lsn, expiresAtMs: row.expiresAtMs };
}

export function lacksValue(row: LoggedRow | null | undefined): row is RenewedRow {
  return row != null && row.value === undefined;
}

export interface LoggedWrite {
  readonly key: string;
  readonly lsn: number;
  readonly isDelete: boolean;
  /** True if the primary has deleted the key because its deadline had passed, or has evicted it. */
  readonly isExpiry: boolean;
  /** The deadline of the row that the write leaves, if it has one. */
  readonly expiresAtMs: number | null;
  /** The cluster's time at the write. */
  readonly wallMs: number;
  /** Decodes the row that the write leaves, or returns null for a delete. Call it only during the visit. */
  readonly row: () => LoggedRow | null;
  /** Call it only during the visit. */
  readonly requestId: () => string | undefined;
}

/** Visits the writes of a batch that lie within `span` and whose keys lie within `bounds`. */
export function visitWrites(
  { payload, firstLsn, wallMs }: Batch,
  { span, bounds }: { readonly span: LogSpan; readonly bounds: KeyBounds },
  visit: (write: LoggedWrite) => void,
): void {
  const cursor = new OperationCursor(payload);
  let lsn = firstLsn;
  const row = (): LoggedRow | null => {
    if (cursor.isRenewal) {
      return { renewal: decodeRenewal(payload, cursor), lsn, expiresAtMs: cursor.expiresAtMs };
    }
    if (!cursor.isPut) return null;
    return { value: cursor.readValue(), lsn, expiresAtMs: cursor.expiresAtMs };
  };
  const requestId = (): string | undefined => cursor.requestId;
  for (; lsn <= span.throughLsn && cursor.next(); lsn += 1) {
    if (lsn <= span.afterLsn || !cursor.isData) continue;
    if (isKeyBelow(payload, cursor, bounds.low) || !isKeyBelow(payload, cursor, bounds.high)) continue;
    const key = payload.toString('utf8', cursor.keyStart, cursor.valueStart);
    const isDelete = !cursor.isPut && !cursor.isRenewal;
    const expiresAtMs = isDelete ? null : cursor.expiresAtMs;
    visit({ key, lsn, isDelete, isExpiry: cursor.isExpiry, expiresAtMs, wallMs, row, requestId });
  }
}

/** Most keys differ from a bound in their first bytes, so this loop is faster than a native call. */
function isKeyBelow(payload: Buffer, { keyStart, valueStart }: OperationCursor, bound: Uint8Array): boolean {
  const keyBytes = valueStart - keyStart;
  const commonBytes = Math.min(keyBytes, bound.length);
  for (let index = 0; index < commonBytes; index += 1) {
    const difference = payload[keyStart + index]! - bound[index]!;
    if (difference !== 0) return difference < 0;
  }
  return keyBytes < bound.length;
}
