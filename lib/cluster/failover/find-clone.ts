/**
 * Detects a clone: another process that runs with this node's id, because one of the two has a copy of the
 * other's data directory. This happens if a replica is seeded from a copy, a backup is restored twice, a
 * machine is cloned, or the old machine is restarted after a move. All functions are pure.
 */
import { judgePeer } from './judge-peer.ts';
import type { PeerState } from './peer-state.ts';

export interface Clone {
  /** The state of the other process with this node's id, if that process answered as the primary. */
  readonly primary: PeerState | undefined;
  /** True if the replicas follow the other process with this node's id, and not this one. */
  readonly isFollowed: boolean;
  /** Tells the operator what shows that another process runs with this node's id. */
  readonly reason: string;
}

/**
 * If two primaries run on copies of one data directory, the original normally stays. The copy stays only if
 * it has written twice as many operations since their logs forked, plus more than this margin.
 */
const FEW_OPERATIONS = 100;

/** Returns true if the answer came from this very process. */
export function isSameProcess(own: PeerState, answer: PeerState): boolean {
  return own.nodeId === answer.nodeId && own.startedMs === answer.startedMs && own.url === answer.url;
}

/**
 * Looks in the peers' answers for a clone (another process with this node's id) that keeps the starting node
 * `own` from taking writes. Returns undefined if there is none.
 */
export function findClone(
  own: PeerState,
  answers: readonly PeerState[],
  isStreamingTo: (nodeId: string) => boolean,
): Clone | undefined {
  const clones = answers.filter((peer) => isClone(own, peer));
  const primary = clones.find(isPrimary);
  // Look for indirect evidence of another process with this node's id: a replica names this id as its
  // primary, but its live stream does not come from this process. All replicas that name this id must show
  // that. One is not enough, because a replica that follows another replica is slow to notice a lost primary.
  const witnesses = answers.filter(
    ({ nodeId, heard }) => nodeId !== own.nodeId && heard?.primaryNodeId === own.nodeId,
  );
  const witness = witnesses.every(({ nodeId, isFollowing }) => isFollowing && !isStreamingTo(nodeId))
    ? witnesses[0]
    : undefined;
  const isFollowed = witness !== undefined;
  // Find a process with this node's id that takes precedence. A running primary does. So does a process in an
  // unknown state, which may be taking writes. If both are starting, `comesBefore` picks the one to proceed.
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
 * Decides which of two primaries with the same node id steps down, and returns true if this node does. Their
 * logs differ after `forkLsn`. Exactly one of the two gets true.
 *
 * A primary in an earlier epoch always steps down. Otherwise the one on the more recently copied data
 * directory does or, if that is a tie, the one that started later. The exception is a node that has written
 * far more since the fork: it is probably the intended replacement, so it stays.
 */
export function givesWay(own: PeerState, clone: PeerState, forkLsn: number): boolean {
  if (judgePeer(own, clone).kind === 'superseded') return true;
  const [ownCount, cloneCount] = [own.end.lsn - forkLsn, clone.end.lsn - forkLsn];
  return comesBefore(clone, own)
    ? ownCount <= 2 * cloneCount + FEW_OPERATIONS
    : cloneCount > 2 * ownCount + FEW_OPERATIONS;
}

/**
 * A cheap check before `givesWay`. Returns false if this node stays the primary wherever its log forks from
 * that of `clone`, the other process with its id. The caller can then skip the search for the fork.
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
