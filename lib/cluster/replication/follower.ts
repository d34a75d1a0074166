/** The primary's record of one replica. Pure: what was sent and confirmed, and when. */
import type { TableFinding } from '../../protocol/digest-point.ts';
import type { Confirmation } from './confirmation.ts';
import type { Member } from '../membership/member-list.ts';

/** What a follower states about itself when it requests the log. */
export interface FollowerIdentity {
  readonly nodeId: string;
  readonly name: string;
  readonly url: string;
  /** The highest write level that the follower can decode: see `protocol/write-level`. */
  readonly writeLevel: number;
}

export interface Follower extends FollowerIdentity {
  /** Its one live stream, or null. */
  readonly streamId: string | null;
  readonly sentLsn: number;
  readonly durableLsn: number;
  readonly appliedLsn: number;
  readonly isReady: boolean;
  /** Who only asks for the log may be anybody. */
  readonly hasConfirmed: boolean;
  /** The list of members that is on its disk. Null where that is not known to be one of ours. */
  readonly members: readonly Member[] | null;
  readonly table: TableFinding | undefined;
  /** Monotonic ms of the last byte from it. */
  readonly lastContactMs: number;
  /** A durable end of this log that it was last waited for to apply … */
  readonly awaitedLsn: number;
  /** … and the monotonic ms at which that was the end. */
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

/** A confirmation never takes back what was confirmed on the same stream. */
export function confirmed(
  follower: Follower,
  confirmation: Confirmation,
  state: { members: readonly Member[] | null; ownDurableLsn: number; nowMs: number },
): Follower {
  // Nobody can hold more than was sent: a follower that claims it is not believed.
  const durableLsn = Math.min(Math.max(follower.durableLsn, confirmation.durableLsn), follower.sentLsn);
  const appliedLsn = Math.min(Math.max(follower.appliedLsn, confirmation.appliedLsn), durableLsn);
  // Under steady writes it never has everything at this very moment, so lag is the age of one
  // moment's end, and the next moment is taken when it has got there.
  const isThere = appliedLsn >= follower.awaitedLsn;
  return {
    ...follower,
    durableLsn,
    appliedLsn,
    isReady: confirmation.isReady,
    hasConfirmed: true,
    members: state.members,
    table: confirmation.table,
    lastContactMs: state.nowMs,
    awaitedLsn: isThere ? state.ownDurableLsn : follower.awaitedLsn,
    awaitedSinceMs: isThere ? state.nowMs : follower.awaitedSinceMs,
  };
}

/** Milliseconds for which it has lacked something, connected or not; 0 while it lacks nothing. */
export function lagMs(follower: Follower, state: { ownDurableLsn: number; nowMs: number }): number {
  return follower.appliedLsn >= state.ownDurableLsn ? 0 : state.nowMs - follower.awaitedSinceMs;
}

export function disconnected(follower: Follower): Follower {
  return { ...follower, streamId: null, isReady: false };
}
