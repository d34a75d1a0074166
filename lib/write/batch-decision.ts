/**
 * Works out what each operation of a batch writes. The operations are evaluated in order, so each sees the
 * effects of the earlier ones. These functions are pure.
 */
import { ShiplogError, assert } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { RequestOutcome } from '../protocol/idempotency-record.ts';
import type { CountRefusal } from '../protocol/increment.ts';
import type { DataOperation } from '../protocol/operation.ts';
import type { RowContent } from '../protocol/row.ts';
import { derive, isDerived } from '../protocol/requested-operation.ts';
import type { BatchedOperation, Counts } from './commit-request.ts';

export interface DecidedOperations {
  readonly operations: readonly { readonly operation: DataOperation }[];
  /** Says for each operation whether it writes anything. For example, deleting a missing key does not. */
  readonly isWritten: readonly boolean[];
  /**
   * The new value after each increment, by index in the batch. It is undefined if the batch has no increment.
   */
  readonly counts: Counts | undefined;
  /** An upper bound for the size of the operations in the log. */
  readonly bytesMax: number;
}

/**
 * A key's current value and expiry, with the LSN of the write that set them. `lsn` is missing if that write
 * is still waiting to be appended to the log.
 */
export type PresentRow = RowContent & { readonly lsn?: number };

interface EncodedBatch {
  readonly operations: readonly BatchedOperation[];
  /** The operations in the encoding of the log, without the values of touched keys. */
  readonly payload: Buffer;
}

/**
 * Returns the operations to write, or the first increment that is refused.
 * @param present returns a key's row as it was before the batch.
 * @throws ShiplogError `batch-too-large` if the values of touched keys make the batch too large.
 */
export function decideBatch(
  { operations: batch, payload }: EncodedBatch,
  present: (key: string) => PresentRow | undefined,
  nowMs: number,
): DecidedOperations | { readonly index: number; readonly refusal: CountRefusal } {
  let bytesMax = payload.length;
  // Fast path: a batch of only puts needs no lookup of the current rows. Most large batches are of this kind.
  if (isOfPuts(batch)) {
    return { operations: batch, isWritten: batch.map(() => true), counts: undefined, bytesMax };
  }
  const last = new Map<string, PresentRow | undefined>();
  const counts = new Map<number, string>();
  const operations: { operation: DataOperation }[] = [];
  const isWritten: boolean[] = [];
  for (const [index, { operation: requested }] of batch.entries()) {
    const { key } = requested;
    const before = (): PresentRow | undefined => (last.has(key) ? last.get(key) : present(key));
    // Convert increments, changes of expiry and puts with a TTL to ordinary puts for the log. If a change of
    // expiry targets a missing key, there is nothing to write. Represent that case as a delete, because
    // deleting a missing key also writes nothing.
    const operation = isDerived(requested)
      ? (derive(requested, before, nowMs) ?? ({ kind: 'delete', key } as const))
      : requested;
    if ('code' in operation) return { index, refusal: operation };
    if (requested.kind === 'increment' && operation.kind === 'put') {
      counts.set(index, String(operation.value));
    }
    // A touch counts with the key's whole value. Check the size after each touch, so that an oversized batch does
    // not load all its values into memory.
    if (requested.kind === 'touch' && operation.kind === 'put') {
      bytesMax += Buffer.byteLength(operation.value);
      checkBatchSize(batch.length, bytesMax);
    }
    operations.push({ operation });
    const happens = requested.kind !== 'check' && (operation.kind === 'put' || before() !== undefined);
    isWritten.push(happens);
    if (happens) last.set(key, operation.kind === 'put' ? operation : undefined);
  }
  return { operations, isWritten, counts: counts.size === 0 ? undefined : counts, bytesMax };
}

/** @throws ShiplogError `batch-too-large`. */
export function checkBatchSize(count: number, bytes: number): void {
  assert(count > 0, 'a batch has operations');
  if (count > LIMITS.batchOperationsMax) {
    throw new ShiplogError(
      'batch-too-large',
      `the batch has ${count} operations, expected at most ${LIMITS.batchOperationsMax}`,
    );
  }
  if (bytes > LIMITS.batchBytesMax) {
    throw new ShiplogError(
      'batch-too-large',
      `the operations take ${bytes} bytes or more, expected at most ${LIMITS.batchBytesMax} in one batch`,
    );
  }
}

/** Returns the outcome of a batch in the form that its idempotency record stores. */
export function writtenOutcome({
  isWritten,
  counts,
}: Pick<DecidedOperations, 'isWritten' | 'counts'>): RequestOutcome {
  return {
    written: isWritten.map(Number).join(''),
    ...(counts !== undefined && { counts: Object.fromEntries(counts) }),
  };
}

/**
 * Returns the size of a batch's outcome in its idempotency record.
 * @throws ShiplogError `batch-too-large` if the results of the increments don't fit the record.
 */
export function checkedOutcomeBytes(decided: DecidedOperations): number {
  const bytes = JSON.stringify(writtenOutcome(decided)).length;
  if (bytes > LIMITS.answerOutcomeBytesMax) {
    throw new ShiplogError(
      'batch-too-large',
      `the results take ${bytes} bytes, expected at most ${LIMITS.answerOutcomeBytesMax} ` +
        'under one idempotency key: send fewer increments in one batch',
    );
  }
  return bytes;
}

function isOfPuts(
  batch: readonly BatchedOperation[],
): batch is readonly { readonly operation: DataOperation }[] {
  return batch.every(({ operation }) => operation.kind === 'put');
}
