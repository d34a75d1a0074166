/**
 * Tells whether an operator may have promoted a replica without this primary's knowledge.
 *
 * Without an arbiter, a promotion needs `--force` unless its target was in step when it last heard from the
 * primary, and every other member has stopped following. So a replica is a possible successor from its first
 * lease until it gives the lease back, as it does at a clean stop.
 */
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { FollowerTable } from '../membership/follower-table.ts';
import type { Membership } from '../membership/membership.ts';

export interface PossibleSuccessorsOptions {
  readonly clock: Clock;
  readonly membership: Pick<Membership, 'others'>;
  readonly followers: Pick<FollowerTable, 'get'>;
}

/** A replica confirms each heartbeat, also while it lags too much for a lease. */
const SILENCE_MS_MAX = 2 * LIMITS.heartbeatIntervalMs;

export class PossibleSuccessors {
  readonly #options: PossibleSuccessorsOptions;
  readonly #nodeIds: Set<string>;

  constructor(options: PossibleSuccessorsOptions) {
    this.#options = options;
    // Any member may have been promoted while this node was down.
    this.#nodeIds = new Set(options.membership.others.map(({ nodeId }) => nodeId));
  }

  get mayHaveTakenOver(): boolean {
    const { others } = this.#options.membership;
    return (
      others.some(({ nodeId }) => this.#nodeIds.has(nodeId)) &&
      !others.some(({ nodeId }) => this.#isFollowing(nodeId))
    );
  }

  noteGrant(nodeId: string): void {
    this.#nodeIds.add(nodeId);
  }

  noteRelease(nodeId: string): void {
    this.#nodeIds.delete(nodeId);
  }

  /** Call this when the node becomes the primary: no member has been in step with it yet. */
  beginTerm(): void {
    this.#nodeIds.clear();
  }

  #isFollowing(nodeId: string): boolean {
    const { clock, followers } = this.#options;
    const follower = followers.get(nodeId);
    return follower?.streamId != null && clock.monotonicMs() - follower.lastContactMs <= SILENCE_MS_MAX;
  }
}
