/** Looks for job queues in what a restore would read, so that the restore can warn of them. */
import { isShiplogError } from '../base/errors.ts';
import { MIB } from '../base/limits.ts';
import { operationsOf } from '../protocol/operation-codec.ts';
import { isPageKey } from '../protocol/pages.ts';
import { QUEUE_ADVICE, isSequence } from '../protocol/queue-warning.ts';
import { ArchiveReader, type ReaderOptions } from './archive-reader.ts';
import type { RestorePlan } from './restore-plan.ts';

/** A preview has to be quick. A queue that is in use shows at the end of the log. */
const LOG_OBJECTS_MAX = 16;
const SNAPSHOT_BYTES_MAX = 16 * MIB;
const MARK_BYTES_MAX = 64;

/** Returns a warning if the end of the plan's log has a list or stream, or its snapshot is small and has one. */
export async function queueWarningOf(options: ReaderOptions, plan: RestorePlan): Promise<string | undefined> {
  try {
    const key = await findSequence(new ArchiveReader(options), plan);
    return (
      key &&
      `lists and streams go back to that moment, such as ${JSON.stringify(key)}. If that is a job queue, ${QUEUE_ADVICE}`
    );
  } catch (error) {
    // The restore itself reports damage, and may get around it.
    if (isShiplogError(error, 'archive-damaged')) return undefined;
    throw error;
  }
}

async function findSequence(reader: ArchiveReader, plan: RestorePlan): Promise<string | undefined> {
  const { snapshot, log, throughLsn, throughMs = Infinity } = plan;
  const laterIndex = log.findIndex(({ wallMs }) => wallMs > throughMs);
  const endIndex = laterIndex === -1 ? log.length : laterIndex + 1;
  const afterLsn = log[endIndex - LOG_OBJECTS_MAX - 1]?.throughLsn ?? snapshot.lsn;
  for await (const batch of reader.batches({ afterLsn, throughLsn })) {
    if (batch.wallMs > throughMs) break;
    for (const operation of operationsOf(batch)) {
      if (operation.kind === 'put' && isSequence(operation.value) && !isPageKey(operation.key)) {
        return operation.key;
      }
    }
  }
  if (snapshot.sizeBytes > SNAPSHOT_BYTES_MAX) return undefined;
  for await (const rows of reader.rows(snapshot)) {
    for (const { key, value } of rows) {
      if (isSequence(value.toString('latin1', 0, MARK_BYTES_MAX)) && !isPageKey(key.toString())) {
        return key.toString();
      }
    }
  }
  return undefined;
}
