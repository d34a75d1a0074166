/**
 * Compares each key of a salvage file with the cluster, and puts the key into one of four classes.
 *
 * A salvage file holds the writes that a failover discarded. They come after the fork, which is the last LSN
 * that the logs of the old and the new primary share.
 *
 *   in place      the cluster already matches the key's last write in the file
 *   still newest  the cluster has not written the key since the fork
 *   superseded    the cluster has written the key since the fork
 *   absent        the cluster lacks the key: it never had it, or deleted it after the fork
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
 * Describes the old primary's log, whose end was discarded in a failover. `forkLsn` is the last LSN that this
 * log shares with the new primary's log.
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
 * Returns true if a position lies in the part of the log that the old and the new primary share. That part
 * ends at `forkLsn`.
 *
 * The position's epoch must be checked as well as its LSN. A later failover may have cut the log back to
 * before `forkLsn`. New writes then reuse those LSNs, but in an epoch that the old primary never had.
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
   * Records the LSN of a write, unless a later write to the same key is already known. LSNs must be compared
   * because a salvage file is not always in log order: it may begin with rows copied from the table.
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
 * A batch of writes from a salvage file is full once its values have this total length. This is not a strict
 * limit: one large value can exceed it.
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
