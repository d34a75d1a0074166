/**
 * Compares the writes that a failover discarded with the cluster's current data. The writes come from the
 * "salvage file" in which a node saved them.
 *
 * The "fork" is the last LSN that the old and the new primary have in common. Each key gets one class:
 * - in place: the cluster already matches the key's last write in the file.
 * - still newest: the cluster has not written the key since the fork, so the saved write is the newest.
 * - superseded: the cluster has written the key since the fork.
 * - absent: the cluster lacks the key. Either it never had the key, or it deleted the key after the fork.
 */
import type { EpochHistory } from '../../protocol/epoch-history.ts';
import { isPageKey } from '../../protocol/pages.ts';
import { parsePosition } from '../../protocol/position.ts';
import { isSequence } from '../../protocol/queue-warning.ts';
import { type Value, isSameValue, valueInDocument } from '../../protocol/value.ts';
import { readValue } from '../../client/admin/read-value.ts';
import type { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import type { ReadValue } from '../../client/call-types.ts';
import type { SalvagedOperation, SalvagedWrite } from '../../cluster/salvage/salvage-file.ts';
import type { SalvageReader } from '../../cluster/salvage/salvage-reader.ts';
import { SalvagePages } from './salvage-pages.ts';

export const OPERATION_CLASSES = ['still-newest', 'superseded', 'absent', 'in-place'] as const;
export type OperationClass = (typeof OPERATION_CLASSES)[number];

export type ClassCounts = Readonly<Record<OperationClass, number>>;

export interface ClassifiedWrite {
  readonly write: SalvagedWrite;
  readonly class: OperationClass;
  /** The position of the key's last write in the cluster, or null if the cluster has no such key. */
  readonly current: string | null;
  /** True if the key is a list or stream, in the file or in the cluster. */
  readonly isSequence: boolean;
}

/** The epochs of the old primary's log, and the fork. */
export interface AbandonedHistory {
  readonly history: EpochHistory;
  readonly forkLsn: number;
}

/** @param current The key's value in the cluster, or undefined if the key is missing. */
export function classifyWrite(
  write: SalvagedWrite,
  current: ReadValue<Value> | undefined,
  abandoned: AbandonedHistory,
): OperationClass {
  if (current === undefined) return write.kind === 'delete' ? 'in-place' : 'absent';
  if (
    write.kind === 'put' &&
    isSameValue(current.value, valueInDocument(write)) &&
    current.expires === write.expires
  ) {
    return 'in-place';
  }
  return isBeforeFork(current.position, abandoned) ? 'still-newest' : 'superseded';
}

/**
 * The LSN alone does not tell. A second failover may have cut the log back to before the fork. New writes
 * then reuse old LSNs, but in an epoch that the old primary never saw.
 */
function isBeforeFork(text: string, { history, forkLsn }: AbandonedHistory): boolean {
  const position = parsePosition(text);
  return position !== undefined && position.lsn <= forkLsn && history.contains(position);
}

/** Finds the newest write of each key in a salvage file. */
export class LastWrites {
  readonly pages = new SalvagePages();
  readonly #lsns = new Map<string, number>();
  #pageCount = 0;

  /** Pages don't count as keys. */
  get keyCount(): number {
    return this.#lsns.size - this.#pageCount;
  }

  /** Compares LSNs, because the file may begin with unsorted rows that were copied from the table. */
  note(operation: SalvagedOperation): void {
    if (!isWrite(operation)) return;
    const lsn = lsnOf(operation);
    const knownLsn = this.#lsns.get(operation.key);
    if (knownLsn !== undefined && lsn <= knownLsn) return;
    this.#lsns.set(operation.key, lsn);
    if (!isPageKey(operation.key)) return;
    this.pages.note(operation);
    if (knownLsn === undefined) this.#pageCount += 1;
  }

  has(key: string): boolean {
    return this.#lsns.has(key) && !isPageKey(key);
  }

  /** Yields each key's newest write, in batches that are small enough to send concurrently. */
  async *batches(
    reader: SalvageReader,
    isWanted: (key: string) => boolean,
    onProgress: (doneBytes: number) => void,
  ): AsyncGenerator<readonly SalvagedWrite[], void> {
    let batch: SalvagedWrite[] = [];
    let length = 0;
    for await (const { operation, endOffset } of reader.operations()) {
      onProgress(endOffset);
      if (
        !isWrite(operation) ||
        this.#lsns.get(operation.key) !== lsnOf(operation) ||
        !isWanted(operation.key)
      ) {
        continue;
      }
      batch.push(operation);
      length += operation.kind === 'put' ? (operation.value ?? operation.base64).length : 0;
      if (batch.length < BATCH_COUNT_MAX && length < BATCH_LENGTH_MAX) continue;
      yield batch;
      batch = [];
      length = 0;
    }
    if (batch.length > 0) yield batch;
  }
}

const BATCH_COUNT_MAX = 16;
/** A batch ends with the value that takes its total length to this limit. */
const BATCH_LENGTH_MAX = 4 * 1024 * 1024;

/**
 * Reads the current value of each key in the batch from the cluster, and classifies the key's saved write.
 * @throws the errors of `ShiplogClient.getBytes`.
 */
export function classifyBatch(
  batch: readonly SalvagedWrite[],
  client: ShiplogClient,
  abandoned: AbandonedHistory,
): Promise<readonly ClassifiedWrite[]> {
  return Promise.all(
    batch.map(async (write) => {
      const current = await readValue(client, write.key);
      return {
        write,
        class: classifyWrite(write, current, abandoned),
        current: current?.position ?? null,
        isSequence: isSequence(current?.value) || (write.kind === 'put' && isSequence(write.value)),
      };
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
