/** Describes the requests with which a gateway commits a transaction that has more keys than one batch takes. */
import type { StagingAnswer, StagingStep, WritingStep } from '../protocol/staging-document.ts';
import type { BatchWritten } from '../../client/call-types.ts';
import { type Call, batch, document } from '../../client/calls/calls.ts';

type Operations = Parameters<typeof batch>[0];

/** The client's other writes may be waiting for the transaction's locks, so this batch queues behind none of them. */
export function transactionBatch(
  transaction: StagingStep | WritingStep,
  operations: Operations,
): Call<BatchWritten> {
  return { ...batch(operations, {}, { transaction }), lane: 'transaction' };
}

export function stagingCall(step: StagingStep, operations: Operations): Call<StagingAnswer> {
  const answer = document<StagingAnswer>('/batch');
  return {
    ...transactionBatch(step, operations),
    writtenKeys: undefined,
    read: (body, headers) => answer.read(body, headers),
  };
}
