/** Validates the member `transaction` of a batch. */
import * as v from 'valibot';
import { ShiplogError } from '../../base/errors.ts';
import { ID, WHOLE_NUMBER } from '../../base/schema.ts';
import type { StagingStep, WritingStep } from '../protocol/staging-document.ts';

const STEP = v.variant('step', [
  v.object({ id: ID, step: v.literal('stage'), attempt: WHOLE_NUMBER, part: WHOLE_NUMBER }),
  v.object({ id: ID, step: v.literal('commit'), attempt: WHOLE_NUMBER, partCount: WHOLE_NUMBER }),
  v.object({ id: ID, step: v.picklist(['renew', 'abort', 'write']) }),
]);

/**
 * @param namespace is put in front of the id, so that no token can reach the transactions of another.
 * @throws ShiplogError `bad-request`.
 */
export function transactionStepIn(member: unknown, namespace: string): StagingStep | WritingStep {
  const { success, output } = v.safeParse(STEP, member);
  if (!success) {
    throw new ShiplogError('bad-request', 'the field "transaction" is only for Redis gateways: leave it out');
  }
  return { ...output, id: `${namespace}/${output.id}` };
}
