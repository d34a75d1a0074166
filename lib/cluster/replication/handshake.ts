/**
 * Decides whether a follower may continue from its position in this node's log. The order of the checks is
 * part of the protocol: first the cluster, then the epoch history, then whether the log is still retained.
 */
import type { EpochHistory, LogPoint } from '../../protocol/epoch-history.ts';

export interface FollowerClaim {
  readonly afterLsn: number;
  /** The follower's cluster. An anonymous reader may leave it undefined. */
  readonly clusterId: string | undefined;
  /**
   * The epoch of `afterLsn`. It is undefined if the follower's log is empty, or an anonymous reader omits it.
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
  /** The last LSN that has been deleted from the log. */
  readonly startLsn: number;
}

export type HandshakePlan =
  | { readonly verdict: 'stream' }
  | { readonly verdict: 'other-cluster' }
  /**
   * The follower's log has forked from this node's log. `forkLsn` is only for the error message: the follower
   * works out the exact fork itself, from the epoch histories of both nodes.
   */
  | { readonly verdict: 'history-diverged'; readonly forkLsn: number }
  /** The follower has operations of the current epoch that this node lacks. */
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
