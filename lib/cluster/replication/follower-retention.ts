import type { Wal } from '../../storage/wal/wal.ts';
import type { Membership } from '../membership/membership.ts';
import type { FollowerTable } from '../membership/follower-table.ts';
import { type LogRetainer, lowestLsn } from './log-retainer.ts';

export interface FollowerRetentionOptions {
  readonly wal: Pick<Wal, 'start'>;
  readonly followers: Pick<FollowerTable, 'all' | 'get'>;
  readonly membership: Pick<Membership, 'others' | 'isMember'>;
  /**
   * Returns the LSN after which the log must be kept, according to the primary's last heartbeat.
   * Returns undefined on the primary itself, and before the first heartbeat.
   */
  readonly primaryNeededAfterLsn: () => number | undefined;
}

/** Retains the log that members and other followers have not confirmed yet, even while they are offline. */
export class FollowerRetention implements LogRetainer {
  readonly #options: FollowerRetentionOptions;

  constructor(options: FollowerRetentionOptions) {
    this.#options = options;
  }

  get neededAfterLsn(): number | null {
    const { wal, followers, membership, primaryNeededAfterLsn } = this.#options;
    const primaryLsn = primaryNeededAfterLsn();
    // Include disconnected followers, which may be busy loading a snapshot.
    const outsiders = followers.all.filter(
      ({ nodeId, hasConfirmed }) => hasConfirmed && !membership.isMember(nodeId),
    );
    if (primaryLsn === undefined) {
      return lowestLsn([
        // Keep the whole log for a member that has not connected since this node started, because its
        // position is unknown.
        ...membership.others.map(({ nodeId }) => followers.get(nodeId)?.durableLsn ?? wal.start.lsn),
        ...outsiders.filter(({ isReadReplica }) => isReadReplica).map(({ durableLsn }) => durableLsn),
      ]);
    }
    // The primary's followers need the log after `primaryLsn`, and this replica may have its own.
    return lowestLsn([primaryLsn, ...outsiders.map(({ durableLsn }) => durableLsn)]);
  }
}
