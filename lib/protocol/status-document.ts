/** The body of `GET /status`. */
import type { ArchiveStatus } from './archive-document.ts';
import type { Check } from './check-document.ts';
import type { EpochHistory, EpochRef } from './epoch-history.ts';
import type { BoundStatus } from './eviction-bound.ts';
import type { FailoverStatus } from './failover-document.ts';
import type { FormatsStatus } from './formats-document.ts';
import type { QuotaStatus } from './quota.ts';
import type { ReadDefault } from './read-level.ts';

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
  /**
   * The node's role. It is `primary` only while the node accepts writes, or has paused them to hand over to a
   * new primary.
   */
  readonly role: NodeRole;
  /** This is present for a read replica, whose `role` is `replica`. */
  readonly readReplica?: boolean | undefined;
  /** The state of the node's role machine, in one word. */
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
  /** True if this node's reads see every write acknowledged at the ack level `step`. */
  readonly inStep: boolean;
  /** Why reads on this node may be stale, or null if the node knows of no such reason. */
  readonly doubt: StepDoubt | null;
  /** True if this primary is `alone`, and a replica may have replaced it. One that was stopped cleanly has not. */
  readonly mayBeDeposed?: boolean | undefined;
  /** What a read gets that names no level. It is `any` in a cluster that does not use the ack level `step`. */
  readonly readDefault: ReadDefault;
  /** If set, such a read may get old data, but of at most this age, such as `2s`. */
  readonly readBound?: string | undefined;
  readonly uptimeMs: number;
  /** The node's option of this name. */
  readonly failoverPriority?: number | undefined;
  /** The time with which the cluster compares deadlines, in ms since 1970. A node without data has none. */
  readonly timeMs?: number | undefined;
  /** The connection to the node that this replica follows. Null on a primary. */
  readonly upstream: UpstreamStatus | null;
  readonly members: readonly MemberStatus[];
  readonly followers: readonly FollowerStatus[];
  /** The long-running tasks that are under way, such as a snapshot download, with their progress. */
  readonly tasks: readonly TaskStatus[];
  /** This node's vote for a promotion, or null if there is none or it has finished. It survives a restart. */
  readonly promise: VoteStatus | null;
  /** Why this node is fenced, or null if it is not. It stays fenced until it rejoins. */
  readonly fence: FenceStatus | null;
  /** The state of automatic failover, or null if this node has no arbiter. */
  readonly failover: FailoverStatus | null;
  /** The state of the archive, or null if this node has no archive or is not the primary. */
  readonly archive: ArchiveStatus | null;
  /** This node's own checks. A check that does not apply to the node is left out. */
  readonly checks: readonly Check[];
  /** The stored formats that the cluster may begin. */
  readonly formats?: FormatsStatus | undefined;
  /** The quotas in this node's token file. A limited token sees only its own. */
  readonly quotas: readonly QuotaStatus[];
  /** This node's bounds for eviction. */
  readonly bounds?: readonly BoundStatus[];
  /** Whether the table is damaged, meaning that its rows differ from what was written to the log. */
  readonly table: TableStatus & {
    readonly reason: string | null;
    /** The keys of the damaged rows, if there are any. Only an admin gets them. */
    readonly damagedKeys?: readonly string[];
  };
  /** The names of the salvage files. */
  readonly salvage: readonly string[];
  readonly log: { readonly segments: number; readonly bytes: number; readonly firstLsn: number };
  readonly disk: DiskStatus;
  /** The number of keys read and written on this node since its start. */
  readonly counts: { readonly reads: number; readonly writes: number };
  /**
   * The number of keys at the node's last count, or null if no count has finished. Only the response to
   * `GET /status?count=true` has this field.
   */
  readonly keyCount?: number | null;
  /** The time since that count began. */
  readonly keyCountAgeMs?: number | null;
  /** Only a monitor's token and a token with prefixes get this field. */
  readonly mayReadAllKeys?: false;
  /** Only a token that may write no keys gets this field. */
  readonly mayWrite?: false;
}

/**
 * The status that a token with prefixes gets. It lacks the figures that cover the keys of other tokens, and
 * its `tasks` and `salvage` are empty.
 */
export interface LimitedStatus extends Omit<
  NodeStatus,
  'archive' | 'bounds' | 'checks' | 'counts' | 'disk' | 'keyCount' | 'keyCountAgeMs' | 'log'
> {
  readonly token: { readonly name: string | null; readonly prefixes: readonly string[] };
}

export interface DiskStatus {
  /** The disk space that the table and the log occupy. */
  readonly usedBytes: number;
  /** The free disk space, or null if it could not be measured. */
  readonly freeBytes: number | null;
}

export interface TableStatus {
  /** `unchecked` means that no check has finished yet. It does not imply that the table is sound. */
  readonly verdict: 'sound' | 'damaged' | 'unchecked';
  /**
   * The log position at which the table was last checked for damage. For a damaged table, it is the position
   * at which the damage was first found.
   */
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
   *   conflict     another node is in an epoch with the same number as this node's, but a different id
   *   lost-data    this node has lost operations that it wrote as primary, and a peer still has them
   *   diverged     this node's log differs from that of the node it follows; an operator must step in
   */
  readonly kind: 'superseded' | 'conflict' | 'lost-data' | 'diverged';
  readonly reason: string;
  /**
   * True if the node that this one was told to follow belongs to another cluster. The data is left untouched.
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
   * True once every replica has saved a member list that includes this member. Until then, this member does
   * not count toward the replicas that a write waits for.
   */
  readonly isSettled?: boolean;
  /** This is absent until the member has reported its level. */
  readonly writeLevel?: number;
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
  /** This is present for a replica within a program. */
  readonly neverTakesOver?: boolean;
  /** This is present for a read replica, in place of `neverTakesOver`. */
  readonly readReplica?: boolean;
}

export interface TaskStatus {
  readonly name: string;
  readonly doneBytes: number;
  readonly totalBytes: number | null;
  readonly bytesPerS: number;
  readonly etaS: number | null;
}
