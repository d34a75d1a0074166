/**
 * Classifies the keys of a salvage file. For each key, the last operation in the file is compared with the
 * key's last write in the cluster:
 *
 *   in place      the cluster already has the same state, so there is nothing to do
 *   still newest  the cluster's last write is at or before the fork
 *   superseded    the cluster's last write is after the fork
 *   absent        the cluster lacks the key: it was deleted after the fork, or it is new
 *
 * The fork is the last LSN that the logs of the old and the new primary share.
 */
import type { EpochHistory } from '../../protocol/epoch-history.ts';
import { parsePosition } from '../../protocol/position.ts';
import type { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import type { ReadValue } from '../../client/call-types.ts';
import type { SalvagedOperation, SalvagedWrite } from '../../cluster/salvage/salvage-file.ts';
import type { SalvageReader } from '../../cluster/salvage/salvage-reader.ts';

export const OPERATION_CLASSES = ['still-newest', 'superseded', 'absent', 'in-place'] as const;
export type OperationClass = (typeof OPERATION_CLASSES)[number];

export type ClassCounts = Readonly<Record<OperationClass, number>>;

export interface ClassifiedWrite {
  readonly write: SalvagedWrite;
  readonly class: OperationClass;
  /** The position of the key's last write in the cluster, or null if the cluster has no such key. */
  readonly current: string | null;
}

/**
 * Describes the log whose last operations a failover discarded: its epochs, and the last LSN that it shares
 * with the new primary's log.
 */
export interface AbandonedHistory {
  readonly history: EpochHistory;
  readonly forkLsn: number;
}

/**
 * Compares a write from a salvage file with the key's state in the cluster. `current` is the key's present
 * value there, or undefined if the key is missing.
 */
export function classifyWrite(
  write: SalvagedWrite,
  current: ReadValue | undefined,
  abandoned: AbandonedHistory,
): OperationClass {
  if (current === undefined) return write.kind === 'delete' ? 'in-place' : 'absent';
  if (write.kind === 'put' && current.value === write.value && current.expires === write.expires) {
    return 'in-place';
  }
  return isBeforeFork(current.position, abandoned) ? 'still-newest' : 'superseded';
}

/**
 * Returns true if the position is in the part of the log that the old and the new primary share. That part
 * ends at `forkLsn`.
 *
 * Comparing LSNs is not enough. A later failover may have cut the log back further, so that new writes reuse
 * LSNs below `forkLsn`. The position must therefore also belong to an epoch of the old primary's log.
 */
function isBeforeFork(text: string, { history, forkLsn }: AbandonedHistory): boolean {
  const position = parsePosition(text);
  return position !== undefined && position.lsn <= forkLsn && history.contains(position);
}

/** Tracks the last write of each key in a salvage file. */
export class LastWrites {
  readonly #lsns = new Map<string, number>();

  get keyCount(): number {
    return this.#lsns.size;
  }

  /**
   * Remembers an operation if it has the highest LSN so far for its key. The order in the file does not show
   * which write is the last, because a salvage file may begin with unordered rows copied from the table.
   */
  note(operation: SalvagedOperation): void {
    if (!isWrite(operation)) return;
    const lsn = lsnOf(operation);
    if (lsn > (this.#lsns.get(operation.key) ?? -1)) this.#lsns.set(operation.key, lsn);
  }

  has(key: string): boolean {
    return this.#lsns.has(key);
  }

  /**
   * Reads the file again and yields each key's last write, in batches that are small enough to send
   * concurrently.
   */
  async *batches(
    reader: SalvageReader,
    keys: ReadonlySet<string> | undefined,
    onProgress: (doneBytes: number) => void,
  ): AsyncGenerator<readonly SalvagedWrite[], void> {
    let batch: SalvagedWrite[] = [];
    let length = 0;
    for await (const { operation, endOffset } of reader.operations()) {
      onProgress(endOffset);
      if (
        !isWrite(operation) ||
        this.#lsns.get(operation.key) !== lsnOf(operation) ||
        keys?.has(operation.key) === false
      ) {
        continue;
      }
      batch.push(operation);
      length += operation.kind === 'put' ? operation.value.length : 0;
      if (batch.length < BATCH_COUNT_MAX && length < BATCH_LENGTH_MAX) continue;
      yield batch;
      batch = [];
      length = 0;
    }
    if (batch.length > 0) yield batch;
  }
}

const BATCH_COUNT_MAX = 16;
/** A batch of salvaged writes ends once its values reach this total length. A single value may exceed it. */
const BATCH_LENGTH_MAX = 4 * 1024 * 1024;

/**
 * Reads each key of the batch from the cluster and classifies its write.
 * @throws the errors of `ShiplogClient.get`.
 */
export function classifyBatch(
  batch: readonly SalvagedWrite[],
  client: ShiplogClient,
  abandoned: AbandonedHistory,
): Promise<readonly ClassifiedWrite[]> {
  return Promise.all(
    batch.map(async (write) => {
      const current = await client.get(write.key);
      return { write, class: classifyWrite(write, current, abandoned), current: current?.position ?? null };
    }),
  );
}

export function noCounts(): Record<OperationClass, number> {
  return { 'still-newest': 0, superseded: 0, absent: 0, 'in-place': 0 };
}

function isWrite(operation: SalvagedOperation): operation is SalvagedWrite {
  return operation.kind === 'put' || operation.kind === 'delete';
}

function lsnOf(operation: SalvagedOperation): number {
  return parsePosition(operation.position)!.lsn;
}
