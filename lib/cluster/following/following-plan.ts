/** Decides which primary a node follows, and what it has to do for that. This module is pure. */
import type { Epoch, EpochRef } from '../../protocol/epoch-history.ts';
import type { ReplicaRoleName } from '../../storage/directory/identity.ts';
import { judgePeer, sharedWith } from '../peers/judge-peer.ts';
import type { PeerState } from '../peers/peer-state.ts';
import type { Term } from '../peers/term.ts';

export interface FollowingFacts {
  readonly own: PeerState;
  readonly primary: PeerState;
  readonly peers: readonly PeerState[];
  /** False if this node knows the primary's state only because the primary has sent it. */
  readonly hasPrimaryAnswered: boolean;
  readonly term: Term;
  readonly upstreamUrl: string | null;
  /** The id of the node that has answered at `upstreamUrl`, which need not be the URL that it advertises. */
  readonly upstreamNodeId: string | undefined;
  readonly replicaRole: ReplicaRoleName;
  /** True if the upstream has been silent for too long, or should be the primary and has lost that role. */
  readonly isUpstreamLost: boolean;
  /** True if this node's log has the same epochs as the primary's, but other checksums. */
  readonly isDamaged: boolean;
  readonly isRejoinAllowed: boolean;
}

export type FollowingPlan =
  | { readonly kind: 'stay' | 'reconnect' | 'follow' | 'replace-damaged' }
  | { readonly kind: 'no-address'; readonly reason: string }
  /** The primary lacks the operations after `forkLsn`. Unless `isAllowed`, the node has to judge them first. */
  | { readonly kind: 'leave-tail'; readonly forkLsn: number; readonly isAllowed: boolean };

/**
 * Chooses the primary with the latest epoch. If this node has voted for a failover, the primary must be in
 * that failover's epoch, or in an epoch with a higher number.
 */
export function choosePrimary(own: PeerState, peers: readonly PeerState[]): PeerState | undefined {
  let found: PeerState | undefined;
  for (const peer of peers) {
    if (peer.state !== 'primary') continue;
    const { kind } = judgePeer(own, peer);
    if (kind === 'foreign' || kind === 'behind' || kind === 'conflict') continue;
    const epoch = peer.history.current!;
    if (!mayFollow(own, epoch)) continue;
    const best = found?.history.current;
    // Follow nobody if two primaries have different epochs with the same number. Both stop taking writes
    // when they learn of each other, and an operator has to promote one of them.
    if (best !== undefined && best.number === epoch.number && best.id !== epoch.id) return undefined;
    if (best === undefined || epoch.number > best.number) found = peer;
  }
  return found;
}

/**
 * Chooses a new upstream for a read replica that can't reach the primary: a replica that hears the primary, and
 * has all of this node's log. Only members qualify, because two read replicas could choose each other.
 */
export function chooseRelay(own: PeerState, peers: readonly PeerState[]): PeerState | undefined {
  return peers.find(
    (peer) =>
      peer.state === 'following' &&
      peer.members.some(({ nodeId }) => nodeId === peer.nodeId) &&
      canBeUpstream(own, peer),
  );
}

/** Returns true if the peer is the primary or hears it, and has all of this node's log. */
export function canBeUpstream(own: PeerState, peer: PeerState): boolean {
  return (
    (peer.state === 'primary' || (peer.state === 'following' && peer.isFollowing)) &&
    peer.clusterId === own.clusterId &&
    Math.min(sharedWith(own, peer), peer.end.lsn) >= own.end.lsn
  );
}

export function mayFollow({ promises }: PeerState, epoch: EpochRef): boolean {
  return promises.every(
    (vote) => vote.kind === 'switchover' || epoch.id === vote.epoch.id || epoch.number > vote.epoch.number,
  );
}

export function planFollowing(facts: FollowingFacts): FollowingPlan {
  const { own, primary, peers, upstreamUrl, upstreamNodeId, replicaRole, isRejoinAllowed } = facts;
  const isMember = replicaRole === 'member';
  const { state } = own;
  const isSameEpoch = primary.history.current!.id === own.history.current?.id;
  // Within one epoch, nothing decides which of two conflicting logs wins. The conflict lasts until an
  // operator steps in or a later epoch begins.
  if (state === 'diverged' && isSameEpoch) return { kind: 'stay' };
  const forkLsn = sharedWith(own, primary);
  const isContained = forkLsn >= own.end.lsn;
  // After a change of primary, a member must move, because it confirms only to its upstream.
  const keepsUpstream = !facts.isUpstreamLost && (isSameEpoch || (!isMember && isContained));
  if (state === 'following' && keepsUpstream) return { kind: 'reconnect' };
  if (primary.url === own.url && !facts.hasPrimaryAnswered) {
    const reason =
      `${primary.name} is the primary, and gives ${primary.url} as its address, ` +
      `which is this node's own: correct advertise there, ` +
      `or add a URL to peers here that leads to ${primary.name}`;
    return own.isFollowing ? { kind: 'stay' } : { kind: 'no-address', reason };
  }
  if (state === 'bootstrapping') {
    // The download of a snapshot has its own retries. The primary becomes the source for the next attempt,
    // unless the operator chose another source that is ready to serve.
    const hasReadyUpstream =
      !isMember && peers.some((peer) => peer.nodeId === upstreamNodeId && peer.isReady);
    return { kind: upstreamUrl === primary.url || hasReadyUpstream ? 'stay' : 'follow' };
  }
  if (!isContained) {
    const beyond = own.history.epochs.filter((epoch) => (epoch.lastLsn ?? own.end.lsn) > forkLsn);
    // No write was acknowledged because a read replica had it, so its tail needs no operator.
    const isAllowed =
      isRejoinAllowed || replicaRole === 'read-replica' || beyond.every((epoch) => isOfOwnTerm(facts, epoch));
    return { kind: 'leave-tail', forkLsn, isAllowed };
  }
  // This node can't tell which of the two logs is damaged, so only an operator can let it replace its own.
  if (facts.isDamaged) return { kind: isRejoinAllowed ? 'replace-damaged' : 'stay' };
  return { kind: state === 'following' && upstreamUrl === primary.url ? 'reconnect' : 'follow' };
}

/** A term can span several epochs, because a primary opens one to undo a handover or to override a vote. */
function isOfOwnTerm({ own: { history }, term }: FollowingFacts, { firstLsn }: Epoch): boolean {
  const first = term.firstEpochId === null ? undefined : history.find(term.firstEpochId);
  const last = term.lastEpochId === null ? undefined : history.find(term.lastEpochId);
  return first !== undefined && last !== undefined && firstLsn >= first.firstLsn && firstLsn <= last.firstLsn;
}
