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
import type { FollowerTable, StreamRef } from './follower-table.ts';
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
  /**
   * Returns the ids of the replicas that the leader record may name, or null if no record binds this node.
   * No other replica can become the primary unless an operator forces it.
   */
  readonly recordedIds: () => readonly string[] | null;
}

export class Membership {
  readonly #options: MembershipOptions;
  /** True once any follower has sent a confirmation since this node started or became the primary. */
  #hasConfirmation = false;
  /**
   * The monotonic time at which this node started or became the primary. If no replica connects soon after
   * this time, the primary logs a warning. It then sets this field to Infinity, so that it warns only once.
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
   * True if the cluster has other members, but none has followed this node since this node's start or
   * promotion. This node may then be an old primary that cannot reach its successor. With an arbiter, the
   * leader record decides that question instead.
   */
  get isIsolated(): boolean {
    return !this.#hasConfirmation && this.others.length > 0 && this.#options.recordedIds() === null;
  }

  /**
   * Lists the other members, each with the last LSN that it has confirmed to be on its disk. The LSN is null
   * if the member must not count toward acknowledging a write. That is so in any of these cases:
   * - The member is disconnected, or is still downloading a snapshot.
   * - The member, or this node, is still missing from some replica's member list.
   */
  get confirmedMembers(): readonly ConfirmedMember[] {
    const { members, followers, nodeId } = this.#options;
    // Confirmations do not count until every member has this primary in its member list (`isSettled`). A
    // member that has never heard of this primary could be promoted without asking this primary's replicas. A
    // write that only those replicas had confirmed would then be lost.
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
   * Lists the nodes that must be able to decode this log: connected followers and offline members.
   *
   * Each entry has the version of the operation format that the node supports. A connected follower stated
   * its version when it connected. An offline member's version comes from the member list.
   */
  get readers(): readonly WriteReader[] {
    const live = this.#options.followers.all.filter(({ streamId }) => streamId !== null);
    return [
      ...live,
      ...this.others.filter(({ nodeId }) => !live.some((follower) => follower.nodeId === nodeId)),
    ];
  }

  /**
   * On the primary, adds the stream's follower to the member list.
   *
   * Do not call this until the follower has sent `POST /peer/confirm`. A `GET /wal` is not enough, because
   * any web page can make a browser send a GET. Nodes find the primary by asking the members, so a fake
   * member could point them to a false primary.
   */
  async enroll(stream: StreamRef): Promise<void> {
    const { members, followers, isPrimary } = this.#options;
    const follower = followers.ofStream(stream);
    if (follower !== undefined && follower.url !== '' && isPrimary() && !members.hasSaved(follower)) {
      await members.add(follower);
    }
  }

  /**
   * Is called when this node becomes the primary.
   *
   * Forgets the log position of each disconnected follower, because the follower may have followed another
   * node in the meantime. This node then keeps its whole log until every member has reported a position.
   */
  beginTerm(): void {
    const { followers, clock } = this.#options;
    for (const { nodeId } of followers.all) followers.forget(nodeId);
    this.#hasConfirmation = false;
    this.#termStartMs = clock.monotonicMs();
  }

  /**
   * Is called whenever a follower reports its progress. The primary then checks whether all other members
   * have saved the current member list. If they have, the primary flags every member as known to all
   * (`isSettled`). Only members with that flag count toward acknowledging a write.
   *
   * With an arbiter, only the holders in its leader record must have saved the list. A holder that has come
   * back under a new id never will. If the record is gone too, the primary can make it again only with that
   * new id.
   */
  noteConfirmation(): void {
    const { members, followers, isPrimary, logger } = this.#options;
    this.#hasConfirmation = true;
    if (!isPrimary() || members.all.every((member) => member.isSettled === true)) return;
    const recordedIds = this.#options.recordedIds();
    const candidates = this.others.filter(
      (member) => recordedIds === null || (recordedIds.includes(member.nodeId) && !this.#isReplaced(member)),
    );
    if (!candidates.every((member) => followers.get(member.nodeId)?.members === members.all)) return;
    // Flag every member as known to all replicas. If saving the flags fails, just log a warning. After a
    // restart, the replicas confirm the member list again, which restores the flags.
    members
      .settle()
      .catch((error: unknown) =>
        logger.warn('the list of members could not be written', { reason: messageOf(error) }),
      );
  }

  /** Returns true if the member is away, and another node follows under its name. */
  #isReplaced({ nodeId, name }: Member): boolean {
    const isStreaming = (id: string): boolean => this.#options.followers.get(id)?.streamId != null;
    return (
      !isStreaming(nodeId) && this.others.some((other) => other.name === name && isStreaming(other.nodeId))
    );
  }

  /**
   * Forgets disconnected followers that will not return, so that this node stops keeping old log records for
   * them. A follower will not return in these cases:
   * - The follower is not a cluster member, and a node with another id has connected with its name and URL.
   * - The follower is a cluster member, and this node is a replica. Members replicate only from the primary.
   *
   * On the primary, removing members is left to `PromotionCoordinator`.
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
