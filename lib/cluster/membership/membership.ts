/**
 * Decides which followers become members, and whose confirmations count toward acknowledging a write. Only
 * the primary changes the member list; replicas store the list that it sends. `member-list.ts` explains
 * settled members.
 */
import { messageOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { ConfirmedMember } from '../../write/acknowledgements.ts';
import type { FollowerTable, StreamRef } from './follower-table.ts';
import { isOutdated } from './stated-level.ts';
import type { Member, MemberList } from './member-list.ts';

export interface MembershipOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly nodeId: string;
  readonly members: Pick<MemberList, 'all' | 'add' | 'hasSaved' | 'settle'>;
  readonly followers: Pick<FollowerTable, 'all' | 'get' | 'ofStream' | 'forget'>;
  readonly isPrimary: () => boolean;
  /** Returns the ids of the replicas that may be holders, or null if no leader record binds this node. */
  readonly recordedIds: () => readonly string[] | null;
}

export class Membership {
  readonly #options: MembershipOptions;
  /** True once a follower other than a read replica has confirmed since this node started or became the primary. */
  #hasConfirmation = false;
  /**
   * The monotonic time at which this node started or became the primary. Infinity after `warnIfIsolated` has
   * warned.
   */
  #termStartMs: number;

  constructor(options: MembershipOptions) {
    this.#options = options;
    this.#termStartMs = options.clock.monotonicMs();
  }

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
   * Lists the other members, each with its durable LSN, or with null if it must not count toward
   * acknowledging a write.
   */
  get confirmedMembers(): readonly ConfirmedMember[] {
    const { members, followers, nodeId } = this.#options;
    // The primary must be settled too. A member that has never heard of it could be promoted without asking
    // its replicas, and would lose the writes that only they have confirmed.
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

  /** The names of the other members that were last seen with a lower write level. */
  get outdatedNames(): readonly string[] {
    const { followers } = this.#options;
    return this.others.filter((one) => isOutdated(followers.get(one.nodeId) ?? one)).map(({ name }) => name);
  }

  /**
   * On the primary, adds the stream's follower to the member list, unless it is a read replica.
   *
   * Do not call this until the follower has sent `POST /peer/confirm`. A `GET /wal` is not enough, because
   * any web page can make a browser send a GET. Nodes find the primary by asking the members, so a fake
   * member could point them to a false primary.
   */
  async enroll(stream: StreamRef): Promise<void> {
    const { members, followers, isPrimary } = this.#options;
    const follower = followers.ofStream(stream);
    if (follower === undefined || follower.isReadReplica === true || follower.url === '') return;
    if (isPrimary() && !members.hasSaved(follower)) await members.add(follower);
  }

  /**
   * Call this when the node becomes the primary. It forgets the positions of disconnected followers, which
   * may have followed another node meanwhile. This node then keeps its whole log until every member has
   * reported a position.
   */
  beginTerm(): void {
    const { followers, clock } = this.#options;
    for (const { nodeId } of followers.all) followers.forget(nodeId);
    this.#hasConfirmation = false;
    this.#termStartMs = clock.monotonicMs();
  }

  /**
   * On the primary, settles all members once the others have saved the current list.
   *
   * With an arbiter, only the holders must have saved it. A holder that has come back under a new id never
   * will. If the leader record is gone too, the primary can make it again only with that new id.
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
    // A failed save is harmless. After a restart, the replicas confirm the list again, which settles it.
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
   * Forgets disconnected followers that will not return, so that this node stops keeping the log for them:
   * - a follower that is no member, once a node with another id has connected with its name and URL
   * - a member, if this node is a replica, because members replicate only from the primary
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
   * Warns once after each start or promotion. It waits first, because the other nodes may still be starting.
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
