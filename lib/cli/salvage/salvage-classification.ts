/**
 * Compares each key of a salvage file with the cluster. A salvage file holds the writes that a failover
 * discarded.
 *
 * The "fork" is the last LSN that the old and the new primary have in common. Each key gets one class:
 * - in place: the cluster already matches the key's last write in the file.
 * - still newest: the cluster has not written the key since the fork.
 * - superseded: the cluster has written the key since the fork.
 * - absent: the cluster lacks the key. Either it never had the key, or it deleted the key after the fork.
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

/** The history of the old primary's log. A failover discarded everything in that log after `forkLsn`. */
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
 * Returns true if a position lies in the part of the log that the old and the new primary share. That part
 * ends at `forkLsn`.
 *
 * Comparing LSNs is not enough. A later failover may have cut the log back to before `forkLsn`, so that new
 * writes reuse those LSNs. Such writes are recognized by their epoch, which the old primary's history lacks.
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
   * Remembers the highest LSN among the writes to each key. The write that is read last need not be the
   * newest, because a salvage file may begin with table rows, which are not in log order.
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
   * Reads the salvage file a second time, and yields the last write of each key. The writes come in batches.
   * Each batch is small enough that all its writes can be sent at once.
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
/**
 * Writes from a salvage file are handled in batches. A batch ends once the total length of its values reaches
 * this number, so its last value may take it over the limit.
 */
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
