/** What becomes of the operations of a batch, each in the table that those before it leave. Pure. */
import type { AnswerOutcome } from '../protocol/idempotency-record.ts';
import type { CountRefusal } from '../protocol/increment.ts';
import type { DataOperation } from '../protocol/operation.ts';
import type { RowContent } from '../protocol/row.ts';
import { derive, isDerived } from '../protocol/requested-operation.ts';
import type { BatchedOperation, Counts } from './commit-request.ts';

export interface DecidedOperations {
  readonly operations: readonly { readonly operation: DataOperation }[];
  /** False for deletes of what does not exist. */
  readonly isWritten: readonly boolean[];
  /** Undefined where there is no increment. */
  readonly counts: Counts | undefined;
}

/** What a key holds. Without an LSN it was written in this group. */
export type PresentRow = RowContent & { readonly lsn?: number };

/** @param present what a key holds before the batch. */
export function decideBatch(
  batch: readonly BatchedOperation[],
  present: (key: string) => PresentRow | undefined,
  nowMs: number,
): DecidedOperations | { readonly index: number; readonly refusal: CountRefusal } {
  // Only for deletes, and what has to be worked out, does it matter what a key holds. Most large batches have
  // none.
  if (isOfPuts(batch)) return { operations: batch, isWritten: batch.map(() => true), counts: undefined };
  const last = new Map<string, PresentRow | undefined>();
  const counts = new Map<number, string>();
  const operations: { operation: DataOperation }[] = [];
  const isWritten: boolean[] = [];
  for (const [index, { operation: wanted }] of batch.entries()) {
    const { key } = wanted;
    const before = (): PresentRow | undefined => (last.has(key) ? last.get(key) : present(key));
    // A touch of what does not exist comes to as little as its delete.
    const operation = isDerived(wanted)
      ? (derive(wanted, before, nowMs) ?? ({ kind: 'delete', key } as const))
      : wanted;
    if ('code' in operation) return { index, refusal: operation };
    if (wanted.kind === 'increment' && operation.kind === 'put') counts.set(index, operation.value);
    operations.push({ operation });
    const happens = operation.kind === 'put' || before() !== undefined;
    isWritten.push(happens);
    if (happens) last.set(key, operation.kind === 'put' ? operation : undefined);
  }
  return { operations, isWritten, counts: counts.size === 0 ? undefined : counts };
}

/** What the log says of it, for a repeat. */
export function writtenOutcome({
  isWritten,
  counts,
}: Pick<DecidedOperations, 'isWritten' | 'counts'>): AnswerOutcome {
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
