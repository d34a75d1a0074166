/**
 * The truth about a simulated run, as the simulator tells it, which sees all disks: the history that survived,
 * the epochs that were ever opened, what was set aside in salvage files, and what every node holds in the end.
 */
import type { EpochRef } from '../../../lib/protocol/epoch-history.ts';
import type { DataOperation, EpochBeginKind, Operation } from '../../../lib/protocol/operation.ts';
import type { Position } from '../../../lib/protocol/position.ts';

/** One operation of a log. */
export interface LoggedOperation {
  readonly lsn: number;
  /** Id of the epoch that it belongs to (32 hex digits). */
  readonly epochId: string;
  /** LSN of the first operation in its frame. */
  readonly frameLsn: number;
  readonly operation: Operation;
}

/** An epoch that was opened at some time on some node, whether or not it survived. */
export interface OpenedEpoch {
  readonly epoch: EpochRef;
  readonly parent: EpochRef | null;
  readonly begin: EpochBeginKind;
  /** LSN of its epoch-begin record. Its parent ended at the LSN before. */
  readonly firstLsn: number;
  /** Node that opened it: the primary of this epoch. */
  readonly nodeId: string;
  /**
   * Event number at or before which it was opened: no write of this epoch was answered before it.
   * The moment at which the epoch-begin record was handed to the log is right.
   */
  readonly openedAt: number;
  /**
   * What a forced promotion was told it may give up, counted from `announcedLsn`; null = unknown. 0 for all
   * others.
   */
  readonly acceptedLoss: number | null;
  /**
   * Of a forced promotion: the highest LSN of the parent that the target knew to have been announced.
   * Null where the simulator does not know it: then every lost operation counts against `acceptedLoss`.
   */
  readonly announcedLsn: number | null;
  /**
   * Of a forced promotion: the lowest `ack` that it said was safe all the same (n − p + 1); null = said
   * nothing.
   */
  readonly safeAck: number | null;
  /** When an operator forgot the node that opened the epoch. It is absent if that node has followed since. */
  readonly forgottenAt?: number | undefined;
}

export interface SalvageFile {
  readonly nodeId: string;
  readonly name: string;
  /** False where the log no longer reached back to the fork: then it holds rows, not every operation. */
  readonly isComplete: boolean;
  /** True if the node found that no client was told that any of these operations had succeeded. */
  readonly isUnacknowledged?: boolean;
  /** The last position that both histories share. */
  readonly forkLsn: number;
  /** End of the log that was set aside. */
  readonly throughPosition: Position;
  readonly operations: readonly { readonly position: Position; readonly operation: DataOperation }[];
}

/** What one node holds when everything has healed and come to rest. */
export interface NodeEnd {
  readonly nodeId: string;
  /** What its log still holds; a node that was reseeded begins later than LSN 1. */
  readonly log: readonly LoggedOperation[];
  /** As reads on this node show it. */
  readonly table: ReadonlyMap<string, { readonly value: string; readonly lsn: number }>;
  /** The node's own digest of its table, and the point at which it was taken. */
  readonly digest: {
    readonly lsn: number;
    readonly chain: number;
    readonly rowCount: number;
    readonly sha256: string;
  };
}

export interface Ruin {
  readonly nodeId: string;
  /** Event number of the last time. */
  readonly at: number;
  /**
   * From here on its disk was there again, whole, and nobody had been told meanwhile that it is gone for
   * good.
   */
  readonly backAt?: number;
}

export interface HistoryTruth {
  /**
   * The surviving history as a whole, from LSN 1, without gaps. Not just what one node's log still
   * holds: where all have cut their logs, what the simulator saw committed.
   */
  readonly log: readonly LoggedOperation[];
  /** All epochs that were ever opened, in any order. */
  readonly epochs: readonly OpenedEpoch[];
  readonly salvage: readonly SalvageFile[];
  /** Every node that lives in the end. */
  readonly nodes: readonly NodeEnd[];
  /** Nodes whose disk was destroyed or rolled back at some time: no salvage can be expected of them. */
  readonly ruins: readonly Ruin[];
}
