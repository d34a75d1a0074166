/** Handles what a replica receives from its upstream apart from the log: heartbeats, members and refusals. */
import { type ShiplogError, isDiskFull } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { DataDirectory } from '../../storage/directory/data-directory.ts';
import type { ClusterTime } from '../../storage/table/cluster-time.ts';
import type { ClusterOptions } from '../cluster-options.ts';
import type { CurrentGeneration } from '../current-generation.ts';
import type { Failover } from '../failover/failover.ts';
import type { Fencing } from '../failover/fencing.ts';
import { fulfilVotes } from '../failover/fulfil-votes.ts';
import type { AnnouncedPosition, VoteBook } from '../failover/vote-book.ts';
import type { FullDiskPolicy } from '../full-disk-policy.ts';
import type { Member, MemberList } from '../membership/member-list.ts';
import type { NodeIdChange } from '../node-id-change.ts';
import type { Role } from '../role.ts';
import type { HeartbeatFrame } from './stream-protocol.ts';
import type { UpstreamAddress } from './upstream-address.ts';
import type { UpstreamLink, UpstreamListener } from './upstream-link.ts';

export interface UpstreamEventsOptions {
  readonly node: ClusterOptions;
  readonly directory: Pick<DataDirectory, 'identity'>;
  readonly members: MemberList;
  readonly book: VoteBook;
  readonly time: ClusterTime;
  readonly role: Role;
  readonly generation: Pick<CurrentGeneration, 'engine'>;
  readonly upstream: Pick<UpstreamLink, 'start' | 'confirm' | 'noteRefused'>;
  readonly upstreamAddress: UpstreamAddress;
  readonly fencing: Pick<Fencing, 'diverge'>;
  readonly idChange: NodeIdChange;
  readonly fullDisk: FullDiskPolicy;
  readonly failover: Pick<Failover, 'peers' | 'wake' | 'changeUnderWay' | 'exclusively'>;
}

export class UpstreamEvents implements UpstreamListener {
  readonly #options: UpstreamEventsOptions;
  /**
   * The last member list received, while it might still be outdated. Members that it omits are not removed
   * yet. A heartbeat directly from the primary proves the list current and clears this field: see
   * `onMembers`.
   */
  #unconfirmedList: readonly Member[] | undefined = [];
  /** The node id of the primary, according to the last heartbeat. */
  #primaryNodeId: string | undefined;
  // These log a repeated failure only once. Saving the primary's position and removing a vote are both
  // retried at every heartbeat, so their failures would otherwise flood the log.
  readonly #positionSaveFailure: LogOnce;
  readonly #voteRemovalFailure: LogOnce;

  constructor(options: UpstreamEventsOptions) {
    const { logger } = options.node;
    this.#options = options;
    this.#positionSaveFailure = new LogOnce(logger, 'what the primary announced could not be written down');
    this.#voteRemovalFailure = new LogOnce(
      logger,
      'the promise to a promotion that has succeeded could not be removed',
    );
  }

  /**
   * Handles a heartbeat. If the primary's log is ahead of this replica's, saves how far it goes. Should this
   * replica be promoted later, that shows how many operations would be lost.
   */
  onHeartbeat(heartbeat: HeartbeatFrame): void {
    const { book, time, role, generation, upstreamAddress } = this.#options;
    const { epoch, lsn, path } = heartbeat;
    upstreamAddress.noteHeartbeat(heartbeat);
    // Adopt the heartbeat's time only if it originates from a primary. `path` lists the nodes that the
    // heartbeat has passed. An empty path means that the upstream has not heard from any primary.
    if (path.length > 0) time.syncTo(heartbeat.timeMs ?? heartbeat.wallMs);
    this.#removeFulfilledVotes();
    const saved = book.announced;
    const primaryNodeId = path[0];
    // If the primary has changed, wake the waiting requests. Among them are forwarded writes that the former
    // primary refused, which can now be sent to the new one.
    if (primaryNodeId !== this.#primaryNodeId) role.changes.fire();
    this.#primaryNodeId = primaryNodeId;
    const needsSaving =
      saved === null ||
      saved.epoch.id !== epoch.id ||
      saved.primaryNodeId !== primaryNodeId ||
      (lsn > saved.lsn && lsn > (generation.engine?.wal.end.lsn ?? 0));
    const saving =
      primaryNodeId !== undefined && needsSaving
        ? this.#savePrimaryPosition({ epoch, lsn, primaryNodeId })
        : Promise.resolve(true);
    const list = this.#unconfirmedList;
    if (path.length === 1 && list !== undefined) {
      void saving.then((isSaved) =>
        isSaved && this.#unconfirmedList === list ? this.#adoptConfirmed(list) : undefined,
      );
    }
  }

  /** Saves the log position that the primary reported in a heartbeat. Resolves with false if that fails. */
  async #savePrimaryPosition(position: AnnouncedPosition): Promise<boolean> {
    const { book, members } = this.#options;
    try {
      // Save the member list before recording who the new primary is. A later failover skips the recorded
      // primary, and so cannot ask it for its members. They must already be on this replica's disk.
      if (book.announced?.primaryNodeId !== position.primaryNodeId) await members.save();
      await book.saveAnnounced(position);
      this.#positionSaveFailure.end();
      return true;
    } catch (error) {
      this.#positionSaveFailure.note(error);
      return false;
    }
  }

  onHistoryChanged(): void {
    this.#options.role.changes.fire();
    this.#removeFulfilledVotes();
  }

  #removeFulfilledVotes(): void {
    const { book, generation } = this.#options;
    // Delete this node's votes for promotions that have succeeded. A failure is harmless, because the next
    // heartbeat retries the deletion.
    void fulfilVotes(book, generation.engine).then(
      () => this.#voteRemovalFailure.end(),
      (error: unknown) => this.#voteRemovalFailure.note(error),
    );
  }

  /**
   * Handles a member list from the upstream. New members are added at once. Removals wait for a heartbeat
   * directly from the primary, which proves that the list is current.
   *
   * Removing a member too early is unsafe. If this node is promoted, it must ask every node that may have
   * confirmed a write. Until the heartbeat arrives:
   * - the list may be an outdated one, passed on by a replica;
   * - the removed member may have confirmed operations that have not arrived here yet.
   *
   * A node that is not a member applies removals at once, so its own list may be incomplete. When it joins
   * the cluster, it therefore leaves itself out of its list until the heartbeat arrives.
   */
  onMembers(list: readonly Member[]): void {
    const { node, directory, members, upstreamAddress } = this.#options;
    const { nodeId } = directory.identity;
    // Recognize this node in the list by its id, or by its name and URL. If this node was wiped, it has a new
    // id, but the list may still have the old one.
    const isOwn = (member: Member): boolean =>
      member.nodeId === nodeId || (member.name === node.name && member.url === node.advertiseUrl);
    const isMember = list.some(isOwn);
    // A member must follow the primary directly, and switch when the primary changes. If it followed a
    // replica, its confirmations would never reach the primary.
    if (isMember) upstreamAddress.trackPrimary();
    const isListed = members.all.length === 0 || members.all.some((member) => member.nodeId === nodeId);
    const accepted =
      isListed || this.#unconfirmedList === undefined
        ? list
        : list.filter((member) => member.nodeId !== nodeId);
    const retained = isMember
      ? members.all.filter((member) => list.every((each) => each.nodeId !== member.nodeId))
      : [];
    this.#unconfirmedList = list;
    void this.#replaceMembers([...accepted, ...retained].slice(0, LIMITS.membersMax));
  }

  async #adoptConfirmed(list: readonly Member[]): Promise<void> {
    this.#unconfirmedList = undefined;
    if (JSON.stringify(list) !== JSON.stringify(this.#options.members.all)) await this.#replaceMembers(list);
  }

  async #replaceMembers(list: readonly Member[]): Promise<void> {
    // Ignore an empty list. It comes from an upstream whose data directory was wiped, and says nothing about
    // the real membership.
    if (list.length === 0) return;
    const { members, role, upstream, fullDisk } = this.#options;
    try {
      const isSaved = await fullDisk.trySave('save the list of members', () => members.replace(list));
      // Tell the primary at once that the list is saved. The primary waits to hear this from every replica
      // before it counts a new member's confirmations.
      if (isSaved) upstream.confirm();
    } catch (error) {
      role.fail(error);
    }
  }

  onRefused(error: ShiplogError): void {
    const { node, role, upstream, fencing, failover } = this.#options;
    if (role.state !== 'following') return;
    if (failover.changeUnderWay !== undefined && error.code === 'position-gone') return;
    switch (error.code) {
      case 'position-gone':
        node.logger.warn("the upstream no longer has this node's position: fetching a snapshot", {
          reason: error.message,
        });
        return role.apply('position-gone');
      case 'history-diverged':
      case 'follower-ahead':
        upstream.noteRefused();
        // Leave the conflict to `Failover`. It compares the epoch histories of all members to decide whether
        // this node or the upstream has the wrong log.
        node.logger.warn('the upstream has another history', { code: error.code, reason: error.message });
        return failover.wake();
      case 'duplicate-node':
        upstream.noteRefused();
        return void this.#resolveDuplicateId(error).catch((cause: unknown) => {
          // A full disk is not fatal here. The upstream will refuse this node again, and that refusal starts
          // another attempt to take a new id.
          if (!isDiskFull(cause)) role.fail(cause);
        });
      default:
        void fencing.diverge(error.message, error.code).catch((cause: unknown) => role.fail(cause));
    }
  }

  /**
   * Gives this node a new id, because another process is using the current one. This is called after the
   * upstream has refused this node as a duplicate for several seconds. One of the two processes must be
   * running on a copy of the other's data directory.
   */
  async #resolveDuplicateId({ message }: ShiplogError): Promise<void> {
    const { directory, role, generation, upstream, upstreamAddress, idChange, failover } = this.#options;
    const url = upstreamAddress.url!;
    // Check whether this node is following itself, which also causes a `duplicate-node` refusal. In that case
    // it needs another upstream, not another id.
    const isOwn = await failover.peers.isOwn(url);
    const mayChange = (): boolean =>
      role.state === 'following' && upstreamAddress.url === url && failover.changeUnderWay === undefined;
    // Keep the id if this node is following itself, or if its state allows no change right now. `Failover`
    // will reconnect. If the id really is a duplicate, the upstream refuses again, and this method runs
    // again.
    if (isOwn || !mayChange()) return failover.wake();
    await failover.exclusively({ kind: 'other', activity: 'taking another id' }, async () => {
      const { followsPrimary } = directory.identity;
      await idChange.takeNewId(`${url} says: ${message}`);
      await upstreamAddress.set(url, followsPrimary);
      if (role.state === 'following') upstream.start(url, generation.engine!);
    });
  }
}
