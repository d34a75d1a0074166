/**
 * Detects a clone: another process that runs with this node's id. All functions here are pure.
 *
 * A clone arises when a data directory is copied, for example if:
 *
 * - a replica is seeded from a copy
 * - a backup is restored twice
 * - a machine is cloned
 * - a node is moved to a new machine, and the old machine is restarted
 */
import { judgePeer } from './judge-peer.ts';
import type { PeerState } from './peer-state.ts';

export interface Clone {
  /** The clone's state, if it answered as the primary. */
  readonly primary: PeerState | undefined;
  /** True if the replicas follow the clone instead of this process. */
  readonly isFollowed: boolean;
  /** The evidence, for the operator. */
  readonly reason: string;
}

/**
 * The margin by which a copy must outdo twice the original's operations since the fork, to stay the primary.
 */
const FEW_OPERATIONS = 100;

export function isSameProcess(own: PeerState, answer: PeerState): boolean {
  return own.nodeId === answer.nodeId && own.startedMs === answer.startedMs && own.url === answer.url;
}

/** Returns a clone that keeps this starting node from taking writes, if there is one. */
export function findClone(
  own: PeerState,
  answers: readonly PeerState[],
  isStreamingTo: (nodeId: string) => boolean,
): Clone | undefined {
  const clones = answers.filter((peer) => isClone(own, peer));
  const primary = clones.find(isPrimary);
  // A replica that streams from a primary with this id, but not from this process, reveals an unreachable
  // clone. All replicas of that id must agree, because a cascading one is slow to notice that the primary is
  // gone.
  const witnesses = answers.filter(
    ({ nodeId, heard }) => nodeId !== own.nodeId && heard?.primaryNodeId === own.nodeId,
  );
  const witness = witnesses.every(({ nodeId, isFollowing }) => isFollowing && !isStreamingTo(nodeId))
    ? witnesses[0]
    : undefined;
  const isFollowed = witness !== undefined;
  // A clone in an unknown state may be the primary.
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
 * A peer with this node's id is no clone if it has another cluster or an unrelated log. Nor is one in an
 * earlier epoch, which will stop taking writes when it learns of the later one.
 */
export function isClone(own: PeerState, peer: PeerState): boolean {
  if (peer.nodeId !== own.nodeId || isSameProcess(own, peer)) return false;
  const { kind } = judgePeer(own, peer);
  return kind !== 'foreign' && kind !== 'behind';
}

/**
 * Decides which of two primaries with the same node id steps down, and returns true if this node does. Their
 * logs differ after `forkLsn`. Exactly one of the two gets true. The first rule that applies decides:
 *
 * 1. A primary in an earlier epoch steps down.
 * 2. A primary that has written far more since the fork stays. It is probably the intended replacement.
 * 3. The primary whose data directory was copied more recently steps down.
 * 4. The primary that started later steps down.
 */
export function givesWay(own: PeerState, clone: PeerState, forkLsn: number): boolean {
  if (judgePeer(own, clone).kind === 'superseded') return true;
  const [ownCount, cloneCount] = [own.end.lsn - forkLsn, clone.end.lsn - forkLsn];
  return comesBefore(clone, own)
    ? ownCount <= 2 * cloneCount + FEW_OPERATIONS
    : cloneCount > 2 * ownCount + FEW_OPERATIONS;
}

/**
 * Returns false if this node certainly stays the primary. That saves the costly search for the fork, which
 * `givesWay` needs.
 */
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
