/** A write in the group commit's queue, and the decision about what it logs. */
import type { DataOperation } from '../protocol/operation.ts';
import { decodeOperations } from '../protocol/operation-codec.ts';
import type { KeyedRow } from '../protocol/row.ts';
import type { Commit, FinalOutcome } from './commit-request.ts';

export interface QueueEntry {
  readonly commit: Commit;
  /** The approximate size in the log. It lacks the values of touched keys, which have not been read yet. */
  readonly bytes: number;
  readonly operationCount: number;
  readonly onlyDeletes: boolean;
  /** False if no commit check can apply. */
  readonly needsChecks: boolean;
  /** Returns the keys that the write may change. */
  keys(): readonly string[];
  /** Computes the outcome and the operations to log, without adding them to the group. */
  decide(group: GroupView): Decision;
}

/** The data as the next write of a group sees it: the table, and the group's writes so far. */
export interface GroupView {
  /** The end of the log before the group. */
  readonly afterLsn: number;
  /** The end of the log after the group's writes so far. */
  readonly endLsn: number;
  nowMs(): number;
  /** An expired row counts as missing. */
  get(key: string): KeyedRow | undefined;
  /** Returns the group's last write of a key. */
  unsyncedWriteOf(key: string): DataOperation | undefined;
  /** Notes that only the key's TTL changes, so that the log may omit its value. */
  noteTouch(key: string): void;
}

export interface Decision {
  readonly outcome: FinalOutcome;
  /** The encoded operations to log, if any. */
  readonly payload: Buffer;
  readonly operationCount: number;
  /** The operations of `payload`, if they are at hand. */
  readonly operations?: readonly DataOperation[];
  /** The roots whose replaced pages the write deletes itself, so that they need no sweep. */
  readonly tidyRoots?: ReadonlySet<string>;
  readonly bulkDeletes?: BulkDeletes;
}

/** Deletes that a commit check adds to a batch. They are too many to decode, so it must have validated them. */
export interface BulkDeletes {
  readonly payloads: readonly Buffer[];
  readonly bytes: number;
  readonly operationCount: number;
  /** The size of the deleted keys and their values. */
  readonly freedBytes: number;
}

const NO_BYTES = Buffer.alloc(0);

export function unwritten(outcome: FinalOutcome): Decision {
  return { outcome, payload: NO_BYTES, operationCount: 0, operations: [] };
}

export function operationsOf({ operations, payload, operationCount }: Decision): readonly DataOperation[] {
  return operations ?? (decodeOperations(payload, operationCount) as DataOperation[]);
}
