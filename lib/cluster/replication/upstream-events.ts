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
   * The last member list received, until it is known to be current. A heartbeat that comes directly from the
   * primary proves that. Only then does this node delete members that are missing from the list: see
   * `onMembers`.
   */
  #unconfirmedList: readonly Member[] | undefined = [];
  /** The node id of the primary, according to the last heartbeat. */
  #primaryNodeId: string | undefined;
  // Two disk writes are retried at every heartbeat if they fail: saving the primary's position, and removing
  // a vote. Each failure is logged only once, so that the retries do not flood the log.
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
   * Handles a heartbeat. If this replica is behind, it saves the primary's position, so that a later
   * promotion of this replica can report how many operations would be lost.
   */
  onHeartbeat(heartbeat: HeartbeatFrame): void {
    const { book, time, role, generation, upstreamAddress } = this.#options;
    const { epoch, lsn, path } = heartbeat;
    upstreamAddress.noteHeartbeat(heartbeat);
    // Sync to the heartbeat's time only if it came from a primary. Its `path` (the nodes that it has passed)
    // is empty if the upstream has had no contact with a primary, and so does not know the primary's time.
    if (path.length > 0) time.syncTo(heartbeat.timeMs ?? heartbeat.wallMs);
    this.#removeFulfilledVotes();
    const saved = book.announced;
    const primaryNodeId = path[0];
    // Signal a change of primary. Forwarded writes that the former primary refused wait for this signal
    // before they are sent again.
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

  /** Resolves with false if the position could not be saved. */
  async #savePrimaryPosition(position: AnnouncedPosition): Promise<boolean> {
    const { book, members } = this.#options;
    try {
      // Save the member list before saving the id of a new primary. If this replica is promoted later, the
      // failover need not ask that primary, and so cannot learn of members from it. The members that the
      // primary knows must therefore already be on this replica's disk.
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
   * Handles a member list from the upstream. New members are added at once. Removals wait until a heartbeat
   * comes directly from the primary, which proves that the list is current.
   *
   * Removals wait because this node may be promoted later, and must then ask every node that may have
   * confirmed a write. Before that heartbeat, a removal is unsafe for two reasons:
   * - The list may be outdated, if it came from a replica.
   * - The removed member may have confirmed operations that have not arrived here yet.
   *
   * A node that is not a member applies removals at once, so its list may lack nodes that it would have to
   * ask. When such a node joins, it therefore waits for that heartbeat before it adds itself to its own list.
   */
  onMembers(list: readonly Member[]): void {
    const { node, directory, members, upstreamAddress } = this.#options;
    const { nodeId } = directory.identity;
    // Recognize this node in the list by its id, or by its name and URL. If this node was wiped, it has a new
    // id, but the list may still have the old one.
    const isOwn = (member: Member): boolean =>
      member.nodeId === nodeId || (member.name === node.name && member.url === node.advertiseUrl);
    const isMember = list.some(isOwn);
    // If this node is a member, make it follow whichever node is the primary. Its confirmations have to reach
    // the primary, and another replica would not pass them on.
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
      // Tell the primary at once that the list is saved. Until every replica has done so, a new member's
      // confirmations do not count toward acknowledging writes.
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
    // Keep the id if this node follows itself, or can't change its id right now. Just let `Failover`
    // reconnect. If the id really is a duplicate, the upstream will refuse again, and this method will get
    // another chance.
    if (isOwn || !mayChange()) return failover.wake();
    await failover.exclusively({ kind: 'other', activity: 'taking another id' }, async () => {
      const { followsPrimary } = directory.identity;
      await idChange.takeNewId(`${url} says: ${message}`);
      await upstreamAddress.set(url, followsPrimary);
      if (role.state === 'following') upstream.start(url, generation.engine!);
    });
  }
}
