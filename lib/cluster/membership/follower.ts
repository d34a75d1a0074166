/** Defines a node's record of one follower, and the pure functions that update the record. */
import type { TableFinding } from '../../protocol/digest-point.ts';
import type { Member } from './member-list.ts';

/** What a follower states about itself when it requests the log. */
export interface FollowerIdentity {
  readonly nodeId: string;
  readonly name: string;
  readonly url: string;
  /**
   * The newest version of the log's operation format that the follower can decode: see
   * `protocol/write-level`.
   */
  readonly writeLevel: number;
  /** True if the follower never becomes the primary by an automatic failover, and so needs no arbiter. */
  readonly neverTakesOver?: boolean | undefined;
  /** True if the follower accepts groups that the primary is still syncing. */
  readonly takesEarly?: boolean | undefined;
  /** The follower's release. Releases up to 0.20 do not state it. */
  readonly version?: string | undefined;
}

/** What a follower reports about its progress. */
export interface Confirmation {
  readonly epochId: string;
  readonly durableLsn: number;
  readonly appliedLsn: number;
  /** How far the replica's clock is ahead of cluster time. It is absent while they agree. */
  readonly clockAheadMs?: number | undefined;
  /**
   * False while the replica is still downloading a snapshot. Its confirmations then do not count toward
   * acknowledging a write.
   */
  readonly isReady: boolean;
  /**
   * The sequence number of the last member list that the replica has received. Lists are numbered from 1 on
   * each stream. If the replica has not saved that list to disk yet, the value is 0.
   */
  readonly listCount?: number | undefined;
  /**
   * The sequence number of a request for a read lease, if the replica is asking for one. A read lease is a
   * time-limited right to serve up-to-date reads (see `step-lease.ts`).
   */
  readonly leaseRequest?: number | undefined;
  /**
   * Tells the primary that the replica has received a read lease. The value is the sequence number of the
   * request that the primary granted.
   */
  readonly receivedGrant?: number | undefined;
  /** Comes with a request for a lease: the longest one that the replica agrees to. The default is `LEASE_MS`. */
  readonly leaseMsMax?: number | undefined;
  /**
   * The `sentMs` of a heartbeat, plus the time that the replica has held it. When this arrives, the primary's
   * clock is one round trip ahead of it.
   */
  readonly echoMs?: number | undefined;
  /**
   * The result of the last integrity check of the replica's SQLite table; undefined before the first check.
   */
  readonly table?: TableFinding | undefined;
}

export interface Follower extends FollowerIdentity {
  /** The id of the follower's open stream, or null while the follower is disconnected. */
  readonly streamId: string | null;
  readonly sentLsn: number;
  readonly durableLsn: number;
  readonly appliedLsn: number;
  readonly isReady: boolean;
  /**
   * True once the follower has confirmed a log position. This distinguishes a real replica from an arbitrary
   * HTTP client that has only requested the log.
   */
  readonly hasConfirmed: boolean;
  /**
   * The last member list that this node sent to the follower. It is null until the follower confirms that it
   * has saved that list.
   */
  readonly members: readonly Member[] | null;
  readonly table: TableFinding | undefined;
  /** The monotonic time of the follower's last request or confirmation. */
  readonly lastContactMs: number;
  /**
   * The LSN that is used to measure the follower's lag. It was the end of this node's log at the time
   * `awaitedSinceMs`. While the follower has not applied this LSN, its lag is counted from that time.
   */
  readonly awaitedLsn: number;
  /** The monotonic time at which `awaitedLsn` was the end of this node's log. */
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

/**
 * Returns `follower`, updated with the progress that it has reported in `confirmation`. The confirmed LSNs
 * never decrease within one stream.
 */
export function confirmed(
  follower: Follower,
  confirmation: Confirmation,
  state: { members: readonly Member[] | null; ownDurableLsn: number; nowMs: number },
): Follower {
  // Cap the reported LSN at `sentLsn`, because a follower cannot have stored more than this node sent.
  const durableLsn = Math.min(Math.max(follower.durableLsn, confirmation.durableLsn), follower.sentLsn);
  const appliedLsn = Math.min(Math.max(follower.appliedLsn, confirmation.appliedLsn), durableLsn);
  // To measure lag, this node notes the current end of its log in `awaitedLsn`, and times how long the
  // follower takes to apply that LSN. Then it repeats with the new end. Timing a full catch-up would not
  // work, because under steady writes the follower is always slightly behind.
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
