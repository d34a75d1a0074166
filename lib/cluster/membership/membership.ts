/**
 * Decides which followers become members, and whose confirmations count toward acknowledging a write. Only
 * the primary changes the member list; replicas store the list that it sends.
 *
 * A member's confirmations count only once every replica knows that member. `member-list.ts` explains why.
 */
import { messageOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { ConfirmedMember } from '../../write/acknowledgements.ts';
import type { FollowerTable, StreamRef } from '../replication/follower-table.ts';
import type { WriteReader } from './known-writes.ts';
import type { Member, MemberList } from './member-list.ts';

export interface MembershipOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly nodeId: string;
  readonly members: Pick<MemberList, 'all' | 'add' | 'hasSaved' | 'settle'>;
  readonly followers: Pick<FollowerTable, 'all' | 'get' | 'ofStream' | 'forget'>;
  /** Returns true if this node is the primary, and therefore owns the cluster's member list. */
  readonly isPrimary: () => boolean;
}

export class Membership {
  readonly #options: MembershipOptions;
  /** True once any follower has sent a confirmation since this node started or became the primary. */
  #hasConfirmation = false;
  /**
   * The start of the grace period before `warnIfIsolated` warns: the monotonic time at which this node
   * started or became the primary. It is set to Infinity after the warning, so that the warning is not
   * repeated.
   */
  #termStartMs: number;

  constructor(options: MembershipOptions) {
    this.#options = options;
    this.#termStartMs = options.clock.monotonicMs();
  }

  /** Returns all members except this node. */
  get others(): readonly Member[] {
    return this.#options.members.all.filter((member) => member.nodeId !== this.#options.nodeId);
  }

  isMember(nodeId: string): boolean {
    return this.#options.members.all.some((member) => member.nodeId === nodeId);
  }

  /**
   * True if the cluster has other members, but none has followed this node since it started or was promoted.
   * This node may then be an old primary that cannot reach its successor.
   */
  get isIsolated(): boolean {
    return !this.#hasConfirmation && this.others.length > 0;
  }

  /**
   * Lists the other members, each with the last LSN that it has on disk. The LSN is null if the member's
   * confirmations do not count, which is the case while:
   * - it is disconnected, or still downloading a snapshot; or
   * - some replica does not know it yet, or does not know this node yet.
   */
  get confirmedMembers(): readonly ConfirmedMember[] {
    const { members, followers, nodeId } = this.#options;
    // Count no confirmations until every member has saved a list that contains this node (`isSettled`).
    // Otherwise a member that does not know this node could be promoted without asking this node's followers.
    // Writes that only those followers had confirmed would be lost.
    const isSettled = members.all.some((member) => member.nodeId === nodeId && member.isSettled === true);
    return this.others.map((member) => {
      const follower = followers.get(member.nodeId);
      const counts =
        isSettled &&
        member.isSettled === true &&
        follower !== undefined &&
        follower.streamId !== null &&
        follower.isReady;
      return { nodeId: member.nodeId, durableLsn: counts ? follower.durableLsn : null };
    });
  }

  /**
   * Lists the nodes that must be able to decode this log: connected followers, and offline members. Each
   * entry says which version of the operation format the node supports. For a connected node, that version
   * comes from its current request rather than from the member list.
   */
  get readers(): readonly WriteReader[] {
    const live = this.#options.followers.all.filter(({ streamId }) => streamId !== null);
    return [
      ...live,
      ...this.others.filter(({ nodeId }) => !live.some((follower) => follower.nodeId === nodeId)),
    ];
  }

  /**
   * Adds the stream's follower to the member list, if this node is the primary. Call this only once the
   * follower has opened its `POST /peer/confirm` request.
   *
   * A `GET /wal` alone must not create a member, because any web page can make a browser send a GET. Nodes
   * ask the members who the primary is, so a forged member could mislead them.
   */
  async enroll(stream: StreamRef): Promise<void> {
    const { members, followers, isPrimary } = this.#options;
    const follower = followers.ofStream(stream);
    if (follower !== undefined && follower.url !== '' && isPrimary() && !members.hasSaved(follower)) {
      await members.add(follower);
    }
  }

  /**
   * Is called when this node becomes the primary. Forgets the log positions of disconnected followers, which
   * may be outdated because those nodes may have followed another node since. While a member's position is
   * unknown, this node keeps its whole log.
   */
  beginTerm(): void {
    const { followers, clock } = this.#options;
    for (const { nodeId } of followers.all) followers.forget(nodeId);
    this.#hasConfirmation = false;
    this.#termStartMs = clock.monotonicMs();
  }

  /**
   * Handles a follower's confirmation. Once every other member has confirmed that the current member list is
   * on its disk, the primary marks all members as settled, so that their confirmations count.
   */
  noteConfirmation(): void {
    const { members, followers, isPrimary, logger } = this.#options;
    this.#hasConfirmation = true;
    if (!isPrimary() || members.all.every((member) => member.isSettled === true)) return;
    if (!this.others.every((member) => followers.get(member.nodeId)?.members === members.all)) return;
    // Only log a failure to save the `isSettled` flags. Losing the flags is harmless: every replica already
    // has the member list. After a restart the replicas confirm the list again, and the flags are set again.
    members
      .settle()
      .catch((error: unknown) =>
        logger.warn('the list of members could not be written', { reason: messageOf(error) }),
      );
  }

  /**
   * Forgets disconnected followers that will not return, so that no log is kept for them. There are two
   * cases:
   * - The follower is not a member, and a node with the same name and URL has connected under a new id. So
   *   the follower was wiped.
   * - The follower is a member, and this node is a replica. Members follow only the primary.
   *
   * On the primary, it is `Failover` that removes departed members.
   */
  forgetDepartedFollowers(): void {
    const { followers, isPrimary } = this.#options;
    for (const { nodeId, name, url } of followers.all) {
      const hasDeparted = this.isMember(nodeId)
        ? !isPrimary()
        : followers.all.some(
            (other) =>
              other.nodeId !== nodeId && other.streamId !== null && other.name === name && other.url === url,
          );
      if (hasDeparted) followers.forget(nodeId);
    }
  }

  /**
   * Logs a warning if this node is the primary and no other member follows it. It warns once after each start
   * or promotion, and only after a grace period, because the other nodes may still be starting.
   */
  warnIfIsolated(): void {
    const { clock, logger, isPrimary } = this.#options;
    if (!isPrimary() || !this.isIsolated || clock.monotonicMs() - this.#termStartMs < LIMITS.peerSilentMs) {
      return;
    }
    this.#termStartMs = Number.POSITIVE_INFINITY;
    logger.warn(
      'this node is the primary, and no other member follows it: ' +
        'if one of them was promoted meanwhile, what is written here will be lost to the cluster',
    );
  }
}
