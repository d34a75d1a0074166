/**
 * Compares a peer's log with this node's log.
 *
 * A higher epoch number alone does not let a peer replace this node as the primary. The two nodes must also
 * share the start of their epoch histories. So a node of another cluster can never fence this node.
 */
import { type EpochHistory, type LogPoint, forkPoint } from '../../protocol/epoch-history.ts';

export interface JudgedLog {
  readonly clusterId: string | null;
  readonly history: EpochHistory;
  readonly end: LogPoint;
}

export type PeerVerdict =
  /** The peer belongs to another cluster, or shares no history with this node. */
  | { readonly kind: 'foreign' }
  /** The peer is in a later epoch, which this node has not seen. The two logs agree up to `forkLsn`. */
  | { readonly kind: 'superseded'; readonly forkLsn: number }
  /** The peer's last epoch has the same number as this node's but another id, so neither takes precedence. */
  | { readonly kind: 'conflict'; readonly forkLsn: number }
  /** The peer is in the same epoch, and its log is longer. */
  | { readonly kind: 'ahead' }
  /** The peer is in the same epoch, and its log is not longer. */
  | { readonly kind: 'same-epoch' }
  /** The peer's last epoch is earlier than this node's. */
  | { readonly kind: 'behind'; readonly forkLsn: number };

export function judgePeer(own: JudgedLog, peer: JudgedLog): PeerVerdict {
  if (own.clusterId === null || own.clusterId !== peer.clusterId) return { kind: 'foreign' };
  const ownLast = own.history.current;
  const peerLast = peer.history.current;
  if (ownLast === undefined || peerLast === undefined) return { kind: 'foreign' };
  const forkLsn = forkPoint(own.history, own.end.lsn, peer.history, peer.end.lsn);
  if (forkLsn === 0) return { kind: 'foreign' };
  if (ownLast.id === peerLast.id) {
    return peer.end.lsn > own.end.lsn ? { kind: 'ahead' } : { kind: 'same-epoch' };
  }
  if (own.history.find(peerLast.id) !== undefined) return { kind: 'behind', forkLsn };
  if (peerLast.number > ownLast.number || peer.history.find(ownLast.id) !== undefined) {
    return { kind: 'superseded', forkLsn };
  }
  return peerLast.number === ownLast.number ? { kind: 'conflict', forkLsn } : { kind: 'behind', forkLsn };
}

/**
 * Returns the last LSN that the two logs share, judging by their epochs. The peer's reported end is ignored,
 * because its log may have grown since.
 */
export function sharedWith(own: JudgedLog, peer: JudgedLog): number {
  return forkPoint(own.history, own.end.lsn, peer.history, Number.MAX_SAFE_INTEGER);
}
