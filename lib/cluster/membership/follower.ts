/** A node's record of one follower, and the pure functions that update it. */
import type { TableFinding } from '../../protocol/digest-point.ts';
import type { Member } from './member-list.ts';

/** What a follower states about itself when it requests the log. */
export interface FollowerIdentity {
  readonly nodeId: string;
  readonly name: string;
  readonly url: string;
  readonly writeLevel: number;
  /** Such a follower needs no arbiter. */
  readonly neverTakesOver?: boolean | undefined;
  /** Such a follower never becomes a member. */
  readonly isReadReplica?: boolean | undefined;
  /** True if the follower accepts groups that the primary is still syncing. */
  readonly takesEarly?: boolean | undefined;
  /** The follower's release. */
  readonly version?: string | undefined;
}

export interface Confirmation {
  readonly epochId: string;
  readonly durableLsn: number;
  readonly appliedLsn: number;
  /** How far the replica's clock is ahead of cluster time. It is absent while they agree. */
  readonly clockAheadMs?: number | undefined;
  /** False while the replica downloads a snapshot. Its confirmations then acknowledge no write. */
  readonly isReady: boolean;
  /** The number of the last member list received, or 0 until it is saved. Each stream counts from 1. */
  readonly listCount?: number | undefined;
  /** The sequence number of a request for a lease. */
  readonly leaseRequest?: number | undefined;
  /** The sequence number of the request whose lease the replica has received. */
  readonly receivedGrant?: number | undefined;
  /** Comes with a request for a lease: the longest one that the replica agrees to. The default is `LEASE_MS`. */
  readonly leaseMsMax?: number | undefined;
  /**
   * The `sentMs` of a heartbeat, plus the time that the replica has held it. When this arrives, the primary's
   * clock is one round trip ahead of it.
   */
  readonly echoMs?: number | undefined;
  /** The result of the table's last integrity check, if there was one. */
  readonly table?: TableFinding | undefined;
}

export interface Follower extends FollowerIdentity {
  /** Null while the follower is disconnected. */
  readonly streamId: string | null;
  readonly sentLsn: number;
  readonly durableLsn: number;
  readonly appliedLsn: number;
  readonly isReady: boolean;
  /** Tells a real replica from any HTTP client that has only requested the log. */
  readonly hasConfirmed: boolean;
  /** The last list sent to the follower. It is null until the follower confirms that it has saved it. */
  readonly members: readonly Member[] | null;
  readonly table: TableFinding | undefined;
  /** The monotonic time of the follower's last request or confirmation. */
  readonly lastContactMs: number;
  /** The end of this node's log at the monotonic time `awaitedSinceMs`. See `confirmed`. */
  readonly awaitedLsn: number;
  readonly awaitedSinceMs: number;
}

export function connected(
  previous: Follower | undefined,
  claim: FollowerIdentity & {
    streamId: string;
    afterLsn: number;
    ownDurableLsn: number;
    nowMs: number;
  },
): Follower {
  return {
    nodeId: claim.nodeId,
    name: claim.name,
    url: claim.url,
    writeLevel: claim.writeLevel,
    neverTakesOver: claim.neverTakesOver,
    isReadReplica: claim.isReadReplica,
    version: claim.version,
    streamId: claim.streamId,
    sentLsn: claim.afterLsn,
    durableLsn: claim.afterLsn,
    appliedLsn: Math.min(previous?.appliedLsn ?? 0, claim.afterLsn),
    isReady: false,
    hasConfirmed: previous?.hasConfirmed ?? false,
    members: null,
    table: previous?.table,
    lastContactMs: claim.nowMs,
    awaitedLsn: previous?.awaitedLsn ?? claim.ownDurableLsn,
    awaitedSinceMs: previous?.awaitedSinceMs ?? claim.nowMs,
  };
}

/** The confirmed LSNs never decrease within one stream. */
export function confirmed(
  follower: Follower,
  confirmation: Confirmation,
  state: { members: readonly Member[] | null; ownDurableLsn: number; nowMs: number },
): Follower {
  // A follower cannot have stored more than this node sent.
  const durableLsn = Math.min(Math.max(follower.durableLsn, confirmation.durableLsn), follower.sentLsn);
  const appliedLsn = Math.min(Math.max(follower.appliedLsn, confirmation.appliedLsn), durableLsn);
  // The lag is the time that the follower takes to apply `awaitedLsn`, which then moves to the log's new end.
  // Timing a full catch-up would not work, because under steady writes a follower is always behind.
  const hasReachedMark = appliedLsn >= follower.awaitedLsn;
  return {
    ...follower,
    durableLsn,
    appliedLsn,
    isReady: confirmation.isReady,
    hasConfirmed: true,
    members: state.members,
    table: confirmation.table,
    lastContactMs: state.nowMs,
    awaitedLsn: hasReachedMark ? state.ownDurableLsn : follower.awaitedLsn,
    awaitedSinceMs: hasReachedMark ? state.nowMs : follower.awaitedSinceMs,
  };
}

/** Returns how long the follower has been behind, whether it is connected or not; 0 if it is caught up. */
export function lagMs(follower: Follower, state: { ownDurableLsn: number; nowMs: number }): number {
  return follower.appliedLsn >= state.ownDurableLsn ? 0 : state.nowMs - follower.awaitedSinceMs;
}

export function disconnected(follower: Follower): Follower {
  return { ...follower, streamId: null, isReady: false };
}
