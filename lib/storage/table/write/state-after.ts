import { assert } from '../../../base/errors.ts';
import { OperationCursor, checkOperations, operationCount } from '../../../protocol/operation-codec.ts';
import type { Batch } from '../../../protocol/operation.ts';
import type { AppliedState } from '../store.ts';

/** Returns a table's state after its next batch. The history is the same object unless an epoch begins. */
export function stateAfter({ clusterId, lsn, chain, history }: AppliedState, batch: Batch): AppliedState {
  assert(
    batch.firstLsn === lsn + 1,
    `the batch holds LSNs ${batch.firstLsn} to ${batch.lastLsn}, expected ${lsn + 1} and on`,
  );
  const next = { clusterId, lsn: batch.lastLsn, chain: batch.chain, history };
  // The record that begins an epoch is the only operation of its batch, so a batch of data need not be decoded.
  const first = new OperationCursor(batch.payload);
  if (operationCount(batch) > 1 || (first.next() && first.isData)) return next;
  const control = checkOperations(batch.payload, 1);
  if (control?.kind !== 'epoch-begin') return next;
  const { epoch, parentEnd } = control;
  assert(
    parentEnd.lsn === lsn && parentEnd.chain === chain,
    `epoch ${epoch.number} begins after LSN ${parentEnd.lsn}, the table ends at ${lsn}`,
  );
  return { ...next, history: history.opened(epoch, parentEnd) };
}
