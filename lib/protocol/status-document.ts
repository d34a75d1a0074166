/** The body of `GET /status`. */
import type { EpochHistory, EpochRef } from './epoch-history.ts';

export type NodeRole = 'primary' | 'replica';

/**
 * Why reads may show less than was answered: a replica is behind, or a primary hears of no replica, and
 * another one may have taken its place.
 */
export type StepDoubt = 'behind' | 'alone';

/** Body of `GET /status`. */
export interface NodeStatus {
  readonly name: string;
  readonly nodeId: string;
  readonly version: string;
  /** `primary` only where writes are taken, or wait for a handover. */
  readonly role: NodeRole;
  /** One word for what the node is doing: see role/. */
  readonly state: string;
  readonly url: string;
  readonly dataDirectory: string;
  readonly clusterId: string | null;
  readonly epoch: { readonly number: number; readonly id: string } | null;
  readonly history: EpochHistory;
  readonly positions: {
    readonly appended: string;
    readonly durable: string;
    readonly visible: string;
    readonly applied: string;
    readonly checkpointed: string;
  };
  /** Do reads here show all that was answered at `ack=step`? */
  readonly inStep: boolean;
  /** Why not, or why a primary may have been replaced while it could ask nobody. */
  readonly doubt: StepDoubt | null;
  readonly uptimeMs: number;
  /** On a replica. */
  readonly upstream: UpstreamStatus | null;
  readonly members: readonly MemberStatus[];
  readonly followers: readonly FollowerStatus[];
  /** Long work that is under way: bootstrap, snapshot, replay. */
  readonly tasks: readonly TaskStatus[];
  /** Durable promise to a promotion that has not come to its end. */
  readonly promise: PromiseStatus | null;
  /** Why this node takes no part any more, until it has rejoined: fenced or diverged. */
  readonly fence: FenceStatus | null;
  /** Is the table what the log made of it? */
  readonly table: TableStatus & { readonly reason: string | null };
  /** Names of files with operations that a failover left behind, waiting for somebody to decide. */
  readonly salvage: readonly string[];
  readonly log: { readonly segments: number; readonly bytes: number; readonly firstLsn: number };
  readonly disk: DiskStatus;
  /** Keys that were read and written here since the start. */
  readonly counts: { readonly reads: number; readonly writes: number };
}

export interface DiskStatus {
  /** By the table and the log. */
  readonly usedBytes: number;
  /** Null where the disk has not said. */
  readonly freeBytes: number | null;
}

export interface TableStatus {
  /** `unchecked`: nothing could be compared yet. That is not to say that it is sound. */
  readonly verdict: 'sound' | 'damaged' | 'unchecked';
  /** Where it was found: the last position that was sound, the first one that was not. */
  readonly position: string | null;
}

export interface PromiseStatus {
  readonly epoch: EpochRef;
  readonly targetNodeId: string;
  readonly targetUrl: string;
}

export interface FenceStatus {
  /**
   * `superseded`: another epoch was opened. `conflict`: one with an equal number. `lost-data`: a peer has
   * more of this node's own epoch. `diverged`: an operator has to decide.
   */
  readonly kind: 'superseded' | 'conflict' | 'lost-data' | 'diverged';
  readonly reason: string;
  /** The upstream belongs to another cluster: nothing is to be set aside. */
  readonly isForeign?: boolean;
}

export interface UpstreamStatus {
  readonly url: string;
  readonly connected: boolean;
  /** The primary's durable position, as the last heartbeat told. */
  readonly primaryPosition: string | null;
  readonly lagOperations: number | null;
  readonly lagMs: number | null;
  /** Why this node does not follow, or takes nothing of what comes. */
  readonly lastError: string | null;
}

export interface MemberStatus {
  readonly nodeId: string;
  readonly name: string;
  readonly url: string;
  /** True once every replica knows it: from then on it counts for acknowledgements. */
  readonly isSettled?: boolean;
}

export interface FollowerStatus {
  readonly nodeId: string;
  readonly name: string;
  readonly connected: boolean;
  /** Writes at `ack=step` wait for it. */
  readonly inStep: boolean;
  readonly sent: string;
  readonly durable: string;
  readonly applied: string;
  readonly lagOperations: number;
  readonly lagBytes: number;
  readonly lagMs: number;
  /** As it says itself. */
  readonly table: TableStatus;
}

export interface TaskStatus {
  readonly name: string;
  readonly doneBytes: number;
  readonly totalBytes: number | null;
  readonly bytesPerS: number;
  readonly etaS: number | null;
}
