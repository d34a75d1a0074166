/**
 * A renewal stands in the log for a put that leaves the key's value as it was before the frame.
 *
 * The primary turns touches into renewals as the last step before the log (write/renewer). Each node turns
 * them back into puts as the first step after it (storage/table/write/renewed-values).
 */
import { hash } from 'node:crypto';
import { OperationCursor, VALUE_HASH_BYTES, decodeRenewal, encodeOperations } from './operation-codec.ts';
import type { Batch, Operation, PutOperation, RenewOperation } from './operation.ts';
import type { Value } from './value.ts';

export function hashOfValue(value: Value): string {
  return hash('sha256', value, 'buffer').toString('hex', 0, VALUE_HASH_BYTES);
}

export function putOfRenewal({ key, expiresAtMs }: RenewOperation, value: Value): PutOperation {
  return { kind: 'put', key, value, ...(expiresAtMs !== undefined && { expiresAtMs }) };
}

/** Returns the size of the values that a payload's renewals leave out. It is 0 only without renewals. */
export function renewedBytesOf(payload: Buffer): number {
  let bytes = 0;
  for (const cursor = new OperationCursor(payload); cursor.next();) {
    if (cursor.isRenewal) bytes += decodeRenewal(payload, cursor).valueBytes;
  }
  return bytes;
}

/** Returns the batch with another operation in place of each renewal. Its chain stays that of the log. */
export function replaceRenewals(
  batch: Batch,
  replace: (renewal: RenewOperation, lsn: number) => Operation,
): Batch {
  const { payload, firstLsn } = batch;
  if (renewedBytesOf(payload) === 0) return batch;
  return {
    ...batch,
    payload: replaceOperations(payload, (cursor, index) =>
      cursor.isRenewal ? replace(decodeRenewal(payload, cursor), firstLsn + index) : undefined,
    ),
  };
}

/** Copies a payload. `replace` returns an operation's replacement, or undefined to keep the operation. */
export function replaceOperations(
  payload: Buffer,
  replace: (cursor: OperationCursor, index: number) => Operation | undefined,
): Buffer {
  const parts: Buffer[] = [];
  const cursor = new OperationCursor(payload);
  let keptStart = 0;
  for (let index = 0; cursor.next(); index += 1) {
    const replacement = replace(cursor, index);
    if (replacement === undefined) continue;
    parts.push(payload.subarray(keptStart, cursor.start), encodeOperations([replacement]));
    keptStart = cursor.end;
  }
  return Buffer.concat([...parts, payload.subarray(keptStart)]);
}
