import { OperationCursor } from '../protocol/operation-codec.ts';
import type { Batch } from '../protocol/operation.ts';
import { encodeFrame, FRAME_HEADER_BYTES } from '../storage/wal/frame.ts';

/**
 * Returns the beginning of a batch, through `throughLsn`. The writes of several clients share a frame, so the
 * position of a write may lie inside one.
 *
 * The result has the chain of a frame with only these operations. No log of the cluster has that chain.
 */
export function cutBatch(batch: Batch, throughLsn: number, chainBefore: number): Batch {
  const { firstLsn, epochNumber, wallMs } = batch;
  const operationCount = throughLsn - firstLsn + 1;
  const cursor = new OperationCursor(batch.payload);
  for (let index = 0; index < operationCount; index += 1) cursor.next();
  const payload = batch.payload.subarray(0, cursor.end);
  const { chain } = encodeFrame(
    { firstLsn, epochNumber, wallMs, operationCount, payloads: [payload] },
    Buffer.allocUnsafe(FRAME_HEADER_BYTES + payload.length),
    0,
    { chain: chainBefore, seed: 0 },
  );
  return { firstLsn, lastLsn: throughLsn, epochNumber, wallMs, chain, payload };
}
