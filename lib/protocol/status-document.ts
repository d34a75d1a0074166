/** The body of `GET /status`. */
import type { EpochHistory, EpochRef } from './epoch-history.ts';

export type NodeRole = 'primary' | 'replica';

/**
 * Why reads may miss acknowledged writes. `behind`: this replica lags. `alone`: this primary has no contact
 * with any replica, so another node may have replaced it.
 */
export type StepDoubt = 'behind' | 'alone';

/** The status of one node, as `GET /status` returns it. */
export interface NodeStatus {
  readonly name: string;
  readonly nodeId: string;
  readonly version: string;
  /** `primary` only while the node accepts writes, or has paused them to hand over to a new primary. */
  readonly role: NodeRole;
  /** The current state of the state machine that manages the node's role, as one word. */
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
  /** True if this node is up to date: its reads see every write acknowledged at the ack level `step`. */
  readonly inStep: boolean;
  /** Why reads on this node may be stale, or null if there is no such doubt. */
  readonly doubt: StepDoubt | null;
  readonly uptimeMs: number;
  /** The connection to the node that this replica follows. Null on a primary. */
  readonly upstream: UpstreamStatus | null;
  readonly members: readonly MemberStatus[];
  readonly followers: readonly FollowerStatus[];
  /** Long work that is under way: bootstrap, snapshot, replay. */
  readonly tasks: readonly TaskStatus[];
  /** The vote that this node has cast in a promotion that is not finished yet. It survives a restart. */
  readonly promise: VoteStatus | null;
  /**
   * Why this node is fenced, or null if it is not. Fenced means shut out of the cluster until it rejoins.
   * This includes a node whose log has diverged.
   */
  readonly fence: FenceStatus | null;
  /** Whether the table is damaged, meaning that its rows differ from what was written to the log. */
  readonly table: TableStatus & { readonly reason: string | null };
  /** The names of the salvage files. They hold writes that a failover set aside for an operator to review. */
  readonly salvage: readonly string[];
  readonly log: { readonly segments: number; readonly bytes: number; readonly firstLsn: number };
  readonly disk: DiskStatus;
  /** The number of keys read and written on this node since its start. */
  readonly counts: { readonly reads: number; readonly writes: number };
}

export interface DiskStatus {
  /** The bytes that the table and the log use. */
  readonly usedBytes: number;
  /** The free disk space, or null if it could not be measured. */
  readonly freeBytes: number | null;
}

export interface TableStatus {
  /** `unchecked` means that no check has finished yet. It does not imply that the table is sound. */
  readonly verdict: 'sound' | 'damaged' | 'unchecked';
  /** Where the table was last checked. Once damage is found, this stays at the position of that check. */
  readonly position: string | null;
}

export interface VoteStatus {
  readonly epoch: EpochRef;
  readonly targetNodeId: string;
  readonly targetUrl: string;
}

export interface FenceStatus {
  /**
   * Why the node is fenced:
   *
   *   superseded   another node has become primary in a later epoch
   *   conflict     two different epochs have the same number, and one is this node's
   *   lost-data    this node has lost operations from its own epoch, and a peer still has them
   *   diverged     this node's log differs from its upstream's, and an operator must decide what to do
   */
  readonly kind: 'superseded' | 'conflict' | 'lost-data' | 'diverged';
  readonly reason: string;
  /**
   * True if this node was fenced because it tried to follow a node of another cluster. None of its data is
   * removed or set aside.
   */
  readonly isForeign?: boolean;
}

export interface UpstreamStatus {
  readonly url: string;
  readonly connected: boolean;
  /** The primary's durable position according to its last heartbeat. */
  readonly primaryPosition: string | null;
  readonly lagOperations: number | null;
  readonly lagMs: number | null;
  /** Why this replica is not following its upstream, or is refusing what it receives. */
  readonly lastError: string | null;
}

export interface MemberStatus {
  readonly nodeId: string;
  readonly name: string;
  readonly url: string;
  /**
   * True once every replica knows that this node is a member. Until then, a write that waits for replicas
   * does not count this one.
   */
  readonly isSettled?: boolean;
}

export interface FollowerStatus {
  readonly nodeId: string;
  readonly name: string;
  readonly connected: boolean;
  /** True if writes at `ack=step` wait for this follower. */
  readonly inStep: boolean;
  readonly sent: string;
  readonly durable: string;
  readonly applied: string;
  readonly lagOperations: number;
  readonly lagBytes: number;
  readonly lagMs: number;
  /** The state of the follower's table, as the follower reports it. */
  readonly table: TableStatus;
}

export interface TaskStatus {
  readonly name: string;
  readonly doneBytes: number;
  readonly totalBytes: number | null;
  readonly bytesPerS: number;
  readonly etaS: number | null;
}
