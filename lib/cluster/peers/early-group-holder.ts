/** Finds the replicas that may have more log than their restarted primary, through early streaming. */
import type { Member } from '../membership/member-list.ts';
import { isEnding } from '../role-machine.ts';
import { judgePeer } from './judge-peer.ts';
import type { NodeFacts } from './node-facts.ts';
import type { PeerState } from './peer-state.ts';

/**
 * Returns true if the peer has more of this primary's epoch, and that may be a group which the primary's previous
 * process had streamed but not synced. Otherwise a longer log shows that the primary has lost durable data.
 */
export function mayHoldEarlyGroup(own: PeerState, peer: PeerState): boolean {
  if (judgePeer(own, peer).kind !== 'ahead') return false;
  // A replica that keeps running removes such a group, so it must have restarted and not been in step since.
  if (peer.failover?.isProven !== false || peer.isFollowing) return false;
  // A primary announces only what it has synced.
  if (peer.heard?.epoch.id === own.history.current?.id && (peer.heard?.lsn ?? 0) > own.end.lsn) return false;
  // Only holders get early groups. A holder whose directory was copied answers under its name, with a new id.
  const holderIds = own.failover?.record?.holders ?? [];
  return own.members.some(
    ({ nodeId, name }) => holderIds.includes(nodeId) && (nodeId === peer.nodeId || name === peer.name),
  );
}

/**
 * Returns the members that may have a group from this node's previous process, or may still receive one.
 * @param peers the states with which the peers have answered this process.
 */
export function membersInDoubt(facts: NodeFacts, peers: readonly PeerState[]): readonly Member[] {
  const own = facts.peerState();
  return own.members.filter(({ nodeId, name }) => {
    if (nodeId === own.nodeId || facts.isStreamingTo(nodeId)) return false;
    // A member whose data was emptied or copied answers under its name, with a new id.
    const peer = peers.find((each) => each.nodeId === nodeId) ?? peers.find((each) => each.name === name);
    return peer === undefined || (!facts.isStreamingTo(peer.nodeId) && mayHaveMore(peer, own));
  });
}

function mayHaveMore(peer: PeerState, own: PeerState): boolean {
  // In these states, a node's disk may hold more than the node reports.
  if (peer.state === 'unknown' || isEnding(peer.state)) return true;
  // The position says nothing about a group that is still on its way through the old stream.
  return peer.failover?.streamsFrom === own.nodeId || judgePeer(own, peer).kind === 'ahead';
}
