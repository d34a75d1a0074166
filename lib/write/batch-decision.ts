/**
 * Decides the operations of a batch in order, each against the state that the earlier ones leave. These
 * functions are pure.
 */
import type { RequestOutcome } from '../protocol/idempotency-record.ts';
import type { CountRefusal } from '../protocol/increment.ts';
import type { DataOperation } from '../protocol/operation.ts';
import type { RowContent } from '../protocol/row.ts';
import { derive, isDerived } from '../protocol/requested-operation.ts';
import type { BatchedOperation, Counts } from './commit-request.ts';

export interface DecidedOperations {
  readonly operations: readonly { readonly operation: DataOperation }[];
  /** An entry is false if its operation deletes a key that does not exist. */
  readonly isWritten: readonly boolean[];
  /** This is undefined if the batch has no increment. */
  readonly counts: Counts | undefined;
}

/** The current row of a key. It has no LSN if it was written in the group that is being closed. */
export type PresentRow = RowContent & { readonly lsn?: number };

/**
 * Returns the operations to write, or the first increment that is refused.
 * @param present returns the row of a key before the batch.
 */
export function decideBatch(
  batch: readonly BatchedOperation[],
  present: (key: string) => PresentRow | undefined,
  nowMs: number,
): DecidedOperations | { readonly index: number; readonly refusal: CountRefusal } {
  // Plain puts don't depend on the current rows, and most large batches have nothing else.
  if (isOfPuts(batch)) return { operations: batch, isWritten: batch.map(() => true), counts: undefined };
  const last = new Map<string, PresentRow | undefined>();
  const counts = new Map<number, string>();
  const operations: { operation: DataOperation }[] = [];
  const isWritten: boolean[] = [];
  for (const [index, { operation: requested }] of batch.entries()) {
    const { key } = requested;
    const before = (): PresentRow | undefined => (last.has(key) ? last.get(key) : present(key));
    // A touch of a missing key writes nothing, so it is treated as a delete of that key.
    const operation = isDerived(requested)
      ? (derive(requested, before, nowMs) ?? ({ kind: 'delete', key } as const))
      : requested;
    if ('code' in operation) return { index, refusal: operation };
    if (requested.kind === 'increment' && operation.kind === 'put') counts.set(index, operation.value);
    operations.push({ operation });
    const happens = operation.kind === 'put' || before() !== undefined;
    isWritten.push(happens);
    if (happens) last.set(key, operation.kind === 'put' ? operation : undefined);
  }
  return { operations, isWritten, counts: counts.size === 0 ? undefined : counts };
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

function isOfPuts(
  batch: readonly BatchedOperation[],
): batch is readonly { readonly operation: DataOperation }[] {
  return batch.every(({ operation }) => operation.kind === 'put');
}
