import { ShiplogError, assert } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { DataOperation } from '../protocol/operation.ts';
import { encodeOperations, encodedSize } from '../protocol/operation-codec.ts';
import { derive, isDerived, sizePlaceholderOf } from '../protocol/requested-operation.ts';
import type { RowContent } from '../protocol/row.ts';
import type { OperationsCommit } from './commit-request.ts';
import { keysOf } from './locks/held-write.ts';
import { type Decision, type QueueEntry, type GroupView, unwritten } from './queue-entry.ts';
import { unlessDamaged } from '../storage/table/check/table-damage.ts';

/** A write whose effect depends on the data: deletes, increments, touches and conditions. */
export class QueuedOperations implements QueueEntry {
  readonly commit: OperationsCommit;
  readonly bytes: number = 0;
  readonly needsChecks = true;

  constructor(commit: OperationsCommit) {
    this.commit = commit;
    for (const { operation } of commit.operations) this.bytes += encodedSize(sizePlaceholderOf(operation));
  }

  get operationCount(): number {
    return this.commit.operations.length;
  }

  get onlyDeletes(): boolean {
    return this.commit.operations.every(({ operation: { kind } }) => kind === 'delete' || kind === 'check');
  }

  keys(): readonly string[] {
    return keysOf(this.commit);
  }

  decide(group: GroupView): Decision {
    for (const [index, { operation, condition }] of this.commit.operations.entries()) {
      if (condition === undefined) continue;
      const currentLsn = group.get(operation.key)?.lsn ?? null;
      if (condition(currentLsn, group.unsyncedWriteOf(operation.key) !== undefined)) continue;
      return unwritten({
        outcome: 'precondition-failed',
        index,
        currentLsn,
        endLsn: this.#dependsOnLsn(group),
      });
    }
    return this.#evaluate(group);
  }

  /**
   * Evaluates the operations in order, so that each sees the effects of the earlier ones.
   * @throws ShiplogError `batch-too-large`.
   */
  #evaluate(group: GroupView): Decision {
    const { operations: requests, guard } = this.commit;
    const nowMs = group.nowMs();
    const ownRows = new Map<string, RowContent | undefined>();
    const operations: DataOperation[] = [];
    const lsns: (number | null)[] = [];
    let counts: Map<number, string> | undefined;
    let { bytes } = this;
    for (const [index, { operation: requested }] of requests.entries()) {
      const { key } = requested;
      const present = (): RowContent | undefined => (ownRows.has(key) ? ownRows.get(key) : group.get(key));
      const operation = isDerived(requested) ? derive(requested, present, nowMs) : requested;
      if (operation !== undefined && 'code' in operation) {
        return unwritten({
          outcome: 'not-counted',
          index,
          refusal: operation,
          endLsn: this.#dependsOnLsn(group),
        });
      }
      const isWritten =
        operation !== undefined &&
        (guard?.(operation, (each) => group.unsyncedWriteOf(each)) ??
          (operation.kind === 'put' || 'isForced' in operation || mayExist(present)));
      if (!isWritten) {
        lsns.push(null);
        continue;
      }
      operations.push(operation);
      lsns.push(group.endLsn + operations.length);
      const row = operation.kind === 'put' ? operation : undefined;
      ownRows.set(key, row);
      if (requested.kind === 'increment') (counts ??= new Map()).set(index, String(row!.value));
      if (requested.kind === 'touch') {
        // A touch rewrites the value, so the value counts. Checking after each key bounds the values loaded.
        bytes += Buffer.byteLength(row!.value);
        checkBatchSize(requests.length, bytes);
        group.noteTouch(key);
      }
    }
    if (operations.length === 0) {
      return unwritten({ outcome: 'written', lsns, endLsn: this.#dependsOnLsn(group) });
    }
    const endLsn = group.endLsn + operations.length;
    return {
      outcome: counts ? { outcome: 'written', lsns, endLsn, counts } : { outcome: 'written', lsns, endLsn },
      payload: encodeOperations(operations),
      operationCount: operations.length,
      operations,
    };
  }

  /** Even a request that changes nothing reveals earlier writes. Returns the LSN that its response awaits. */
  #dependsOnLsn(group: GroupView): number {
    const isAffected = this.commit.operations.some(({ operation }) => group.unsyncedWriteOf(operation.key));
    return isAffected ? group.endLsn : group.afterLsn;
  }
}

/** A delete heals a damaged row, so such a row counts. */
function mayExist(read: () => RowContent | undefined): boolean {
  return unlessDamaged(() => read() !== undefined, true);
}

/** @throws ShiplogError `batch-too-large`. */
export function checkBatchSize(count: number, bytes: number): void {
  assert(count > 0, 'a batch has operations');
  if (count > LIMITS.batchOperationsMax) {
    throw new ShiplogError(
      'batch-too-large',
      `the batch has ${count} operations, expected at most ${LIMITS.batchOperationsMax}`,
    );
  }
  if (bytes > LIMITS.batchBytesMax) {
    throw new ShiplogError(
      'batch-too-large',
      `the operations take ${bytes} bytes or more, expected at most ${LIMITS.batchBytesMax} in one batch`,
    );
  }
}
