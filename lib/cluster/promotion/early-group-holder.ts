/** Recognizes a replica whose longer log may be explained by early streaming. This module is pure. */
import { judgePeer } from './judge-peer.ts';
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
