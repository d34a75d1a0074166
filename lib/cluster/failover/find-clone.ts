/**
 * Detects a clone: another process that runs with this node's id, because one of the two has a copy of the
 * other's data directory. This happens if a replica is seeded from a copy, a backup is restored twice, a
 * machine is cloned, or the old machine is restarted after a move. All functions are pure.
 */
import { judgePeer } from './judge-peer.ts';
import type { PeerState } from './peer-state.ts';

export interface Clone {
  /** The clone's state, if the clone answered as the primary. */
  readonly primary: PeerState | undefined;
  /** True if the other nodes follow the clone. */
  readonly isFollowed: boolean;
  /** The evidence for the clone, in words for the operator. */
  readonly reason: string;
}

/**
 * The margin, in operations, by which a copy must outgrow the original to count as its intended replacement.
 */
const FEW_OPERATIONS = 100;

/** Returns true if the answer came from this very process. */
export function isSameProcess(own: PeerState, answer: PeerState): boolean {
  return own.nodeId === answer.nodeId && own.startedMs === answer.startedMs && own.url === answer.url;
}

/** Returns the clone that keeps the starting node `own` from taking writes, or undefined if there is none. */
export function findClone(
  own: PeerState,
  answers: readonly PeerState[],
  isStreamingTo: (nodeId: string) => boolean,
): Clone | undefined {
  const clones = answers.filter((peer) => isClone(own, peer));
  const primary = clones.find(isPrimary);
  // A replica that names this id as its primary, and has a live stream that is not from this node, suggests a
  // clone. All such replicas must agree, because one that follows another replica notices a lost primary
  // late.
  const witnesses = answers.filter(
    ({ nodeId, heard }) => nodeId !== own.nodeId && heard?.primaryNodeId === own.nodeId,
  );
  const witness = witnesses.every(({ nodeId, isFollowing }) => isFollowing && !isStreamingTo(nodeId))
    ? witnesses[0]
    : undefined;
  const isFollowed = witness !== undefined;
  // If two clones start at the same time, only one may proceed. A clone in an unknown state may be taking
  // writes.
  const first = primary ?? clones.find((clone) => clone.state === 'unknown' || comesBefore(clone, own));
  if (first !== undefined) {
    return {
      primary,
      isFollowed,
      reason: `${first.name} (${first.url}) runs with this node's id, and is ${first.state}`,
    };
  }
  if (witness === undefined) return undefined;
  return {
    primary,
    isFollowed,
    reason: `${witness.name} (${witness.url}) follows a primary with this node's id, which this node can't reach`,
  };
}

/**
 * Returns true if the peer is another process with this node's id. A process in an earlier epoch is ignored,
 * because it gets fenced anyway.
 */
export function isClone(own: PeerState, peer: PeerState): boolean {
  if (peer.nodeId !== own.nodeId || isSameProcess(own, peer)) return false;
  const { kind } = judgePeer(own, peer);
  return kind !== 'foreign' && kind !== 'behind';
}

/**
 * Returns true if this node must yield to its clone. Both are primaries whose logs differ after `forkLsn`,
 * and exactly one must yield. An earlier epoch always yields. Otherwise the copy, or the later starter,
 * yields, unless it has written far more since the fork, which suggests that it is the intended replacement.
 */
export function givesWay(own: PeerState, clone: PeerState, forkLsn: number): boolean {
  if (judgePeer(own, clone).kind === 'superseded') return true;
  const [ownCount, cloneCount] = [own.end.lsn - forkLsn, clone.end.lsn - forkLsn];
  return comesBefore(clone, own)
    ? ownCount <= 2 * cloneCount + FEW_OPERATIONS
    : cloneCount > 2 * ownCount + FEW_OPERATIONS;
}

/** Returns false if this node need not yield wherever the fork is, which saves the search for the fork. */
export function mayGiveWay(own: PeerState, clone: PeerState): boolean {
  return (
    judgePeer(own, clone).kind === 'superseded' ||
    comesBefore(clone, own) ||
    clone.end.lsn > own.end.lsn + FEW_OPERATIONS
  );
}

function comesBefore(one: PeerState, other: PeerState): boolean {
  const difference =
    (one.copiedMs ?? 0) - (other.copiedMs ?? 0) ||
    Number(isPrimary(other)) - Number(isPrimary(one)) ||
    (one.startedMs ?? 0) - (other.startedMs ?? 0);
  return difference === 0 ? one.url < other.url : difference < 0;
}

export function isPrimary({ state }: PeerState): boolean {
  return state === 'primary' || state === 'handing-over';
}
