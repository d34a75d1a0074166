/**
 * Decides whether a follower may stream this node's log from the position that it asks for. The protocol
 * fixes the order of the checks:
 * 1. Both nodes belong to the same cluster.
 * 2. Their logs have not diverged, judging by their epochs.
 * 3. This node has not deleted the requested part of its log.
 */
import type { EpochHistory, LogPoint } from '../../protocol/epoch-history.ts';

export interface FollowerClaim {
  readonly afterLsn: number;
  /** The follower's cluster. An anonymous reader may leave it undefined. */
  readonly clusterId: string | undefined;
  /**
   * The id of the epoch in which the follower's last operation was written. Undefined if the follower's log
   * is empty. A reader that is not a node, such as curl, may also omit it.
   */
  readonly epochId: string | undefined;
  /**
   * The follower's running checksum of its log, up to and including `afterLsn`. `LogSender` compares it with
   * this node's checksum at the same LSN.
   */
  readonly chain: number | undefined;
}

export interface UpstreamLog {
  readonly clusterId: string;
  readonly history: EpochHistory;
  readonly durable: LogPoint;
  /** The log starts after this LSN. Everything up to and including it has been deleted. */
  readonly startLsn: number;
}

export type HandshakePlan =
  | { readonly verdict: 'stream' }
  | { readonly verdict: 'other-cluster' }
  /**
   * The follower's log has diverged from this node's log. `forkLsn` estimates the last LSN that they share.
   * It is only for the error message, because the follower works out the exact LSN itself.
   */
  | { readonly verdict: 'history-diverged'; readonly forkLsn: number }
  /** The follower's log is longer than this node's, although both are in the same epoch. */
  | { readonly verdict: 'follower-ahead' }
  | { readonly verdict: 'position-gone' };

export function planHandshake(claim: FollowerClaim, log: UpstreamLog): HandshakePlan {
  if (claim.clusterId !== undefined && claim.clusterId !== log.clusterId) return { verdict: 'other-cluster' };
  if (claim.epochId !== undefined) {
    const epoch = log.history.find(claim.epochId);
    if (epoch === undefined) return { verdict: 'history-diverged', forkLsn: 0 };
    const isOpen = epoch.lastLsn === null;
    if (isOpen && claim.afterLsn > log.durable.lsn) return { verdict: 'follower-ahead' };
    if (claim.afterLsn > (epoch.lastLsn ?? log.durable.lsn)) {
      return { verdict: 'history-diverged', forkLsn: epoch.lastLsn ?? log.durable.lsn };
    }
    if (claim.afterLsn < epoch.firstLsn) return { verdict: 'history-diverged', forkLsn: claim.afterLsn };
  } else if (claim.afterLsn > log.durable.lsn) {
    return { verdict: 'follower-ahead' };
  }
  if (claim.afterLsn < log.startLsn) return { verdict: 'position-gone' };
  return { verdict: 'stream' };
}
