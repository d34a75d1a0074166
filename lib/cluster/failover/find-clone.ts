/**
 * Does another process live under this node's id, as the primary that this node is, or was? One of the two
 * has a copy of the other's data directory: a replica was seeded with it, a backup restored on two machines,
 * a whole machine copied; or the node was moved, and somebody has started the old machine again. Pure.
 */
import { judgePeer } from './judge-peer.ts';
import type { PeerState } from './peer-state.ts';

export interface Clone {
  /** Where it answered as the primary. */
  readonly primary: PeerState | undefined;
  /** The other nodes follow it. */
  readonly isFollowed: boolean;
  /** How this node knows. */
  readonly reason: string;
}

/**
 * Operations that a copy may have written before anybody believes that it took the original's place on
 * purpose.
 */
const FEW_OPERATIONS = 100;

/** Did this very process answer? */
export function isSameProcess(own: PeerState, answer: PeerState): boolean {
  return own.nodeId === answer.nodeId && own.startedMs === answer.startedMs && own.url === answer.url;
}

/** `own` is starting, and may take writes where there is no twin. */
export function findClone(
  own: PeerState,
  answers: readonly PeerState[],
  isStreamingTo: (nodeId: string) => boolean,
): Clone | undefined {
  const twins = answers.filter((peer) => isClone(own, peer));
  const primary = twins.find(isPrimary);
  // Whoever has lost its primary says so at once, unless it follows another replica.
  const witnesses = answers.filter(
    ({ nodeId, heard }) => nodeId !== own.nodeId && heard?.primaryNodeId === own.nodeId,
  );
  const witness = witnesses.every(({ nodeId, isFollowing }) => isFollowing && !isStreamingTo(nodeId))
    ? witnesses[0]
    : undefined;
  const isFollowed = witness !== undefined;
  // Of two that start at the same moment one has to go first. A twin in an unknown state may take writes.
  const first = primary ?? twins.find((clone) => clone.state === 'unknown' || comesBefore(clone, own));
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

/** One that history has left behind finds out by itself. */
export function isClone(own: PeerState, peer: PeerState): boolean {
  if (peer.nodeId !== own.nodeId || isSameProcess(own, peer)) return false;
  const { kind } = judgePeer(own, peer);
  return kind !== 'foreign' && kind !== 'behind';
}

/**
 * Both are primaries, whose logs part after `forkLsn`: exactly one of them has to give way. It is the copy,
 * or the one that started later, unless that has written much more since: then it was meant to take the
 * other's place.
 */
export function givesWay(own: PeerState, clone: PeerState, forkLsn: number): boolean {
  if (judgePeer(own, clone).kind === 'superseded') return true;
  const [ownCount, twinCount] = [own.end.lsn - forkLsn, clone.end.lsn - forkLsn];
  return comesBefore(clone, own)
    ? ownCount <= 2 * twinCount + FEW_OPERATIONS
    : twinCount > 2 * ownCount + FEW_OPERATIONS;
}

/** Saves the search for the fork. */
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
