import { compressAtOnce } from '../../lib/archive/format/compression.ts';
import { LogEncoder, type LogContent } from '../../lib/archive/format/log-object.ts';
import type { EncodedObject, LogObject } from '../../lib/archive/format/object-names.ts';
import type { EpochRef } from '../../lib/protocol/epoch-history.ts';

/**
 * Encodes one or more consecutive batches of `epoch`.
 * @throws ShiplogError `log-damaged` if the batches don't continue `chainBefore`.
 */
export function encodeLogObject(
  clusterId: string,
  epoch: EpochRef,
  { chainBefore, batches }: LogContent,
): EncodedObject & LogObject {
  const scratch = Buffer.allocUnsafe(1_024);
  const encoder = new LogEncoder(clusterId, epoch, chainBefore, scratch);
  for (const batch of batches) encoder.add(batch);
  return encoder.finish(compressAtOnce(encoder.content));
}
