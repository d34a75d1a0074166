/**
 * Handles the messages other than log data that a replica gets from the node it follows: heartbeats, lists of
 * cluster members, and errors that refuse the replica.
 */
import { type ShiplogError, isDiskFull } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { DataDirectory } from '../../storage/directory/data-directory.ts';
import type { ClusterTime } from '../../storage/table/cluster-time.ts';
import type { ClusterOptions } from '../cluster-options.ts';
import type { CurrentGeneration } from '../current-generation.ts';
import type { PromotionCoordinator } from './promotion-coordinator.ts';
import type { Fencing } from './fencing.ts';
import { fulfilVotes } from './fulfil-votes.ts';
import type { AnnouncedPosition, VoteBook } from './vote-book.ts';
import type { FullDiskPolicy } from '../full-disk-policy.ts';
import type { Member, MemberList } from '../membership/member-list.ts';
import type { NodeIdChange } from '../node-id-change.ts';
import type { Role } from '../role.ts';
import type { HeartbeatFrame } from '../replication/stream-protocol.ts';
import type { UpstreamAddress } from '../replication/upstream-address.ts';
import type { UpstreamLink, UpstreamListener } from '../replication/upstream-link.ts';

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
  readonly coordinator: Pick<PromotionCoordinator, 'peers' | 'wake' | 'changeUnderWay' | 'exclusively'>;
  readonly onHeartbeat: (heartbeat: HeartbeatFrame) => void;
}

export class UpstreamEvents implements UpstreamListener {
  readonly #options: UpstreamEventsOptions;
  /** The latest member list, until a heartbeat straight from the primary confirms it (see `onMembers`). */
  #unconfirmedList: readonly Member[] | undefined = [];
  /** The node id of the primary, according to the last heartbeat. */
  #primaryNodeId: string | undefined;
  // Every heartbeat retries a failed save of the primary's position, and a failed removal of an old vote.
  // These two loggers report a lasting failure only once, so that the retries do not flood the log output.
  readonly #positionSaveFailure: LogOnce;
  readonly #voteRemovalFailure: LogOnce;

  constructor(options: UpstreamEventsOptions) {
    const { logger } = options.node;
    this.#options = options;
    this.#positionSaveFailure = new LogOnce(logger, 'what the primary announced could not be written down');
    this.#voteRemovalFailure = new LogOnce(
      logger,
      'the vote for a promotion that has succeeded could not be removed',
    );
  }

  /**
   * Handles a heartbeat. If the primary's log is ahead of this replica's, saves the primary's position to
   * disk. If this replica is promoted later, the saved position shows how many operations it lacks.
   */
  onHeartbeat(heartbeat: HeartbeatFrame): void {
    const { book, time, role, generation, upstreamAddress } = this.#options;
    const { epoch, lsn, path } = heartbeat;
    upstreamAddress.noteHeartbeat(heartbeat);
    this.#options.onHeartbeat(heartbeat);
    // `path` lists the nodes that the heartbeat has passed through, starting with the primary. An empty path
    // means that the heartbeat does not come from a primary, so its time is ignored.
    if (path.length > 0) {
      time.syncTo(heartbeat.timeMs ?? heartbeat.wallMs);
      time.ofDay.follow(heartbeat.corrections ?? []);
    }
    this.#removeFulfilledVotes();
    const saved = book.announced;
    const primaryNodeId = path[0];
    // If the primary has changed, wake the requests that wait for a new one. For example, a forwarded write
    // that the former primary refused can be resent.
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
      // When the primary changes, save the member list first and the new primary's id second. Once that id is
      // saved, a failover assumes that this primary is the node that failed, and does not ask it for the
      // member list. So this replica must already have the list on disk.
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
    // This node saves each vote that it casts for another node to become primary. Delete a vote once the log
    // has reached the epoch that it was for. A failure is harmless, because the next heartbeat retries.
    void fulfilVotes(book, generation.engine).then(
      () => this.#voteRemovalFailure.end(),
      (error: unknown) => this.#voteRemovalFailure.note(error),
    );
  }

  /**
   * Handles a list of cluster members from the node that this replica follows. New members are added at once.
   * Members are removed only after a heartbeat straight from the primary has confirmed the list.
   *
   * Removing a member earlier could lose writes. If this node is promoted, it must ask every node that may
   * have stored an acknowledged write, and it asks only the members that it knows. Before the heartbeat:
   * - the list may be an outdated one, passed on by a replica;
   * - the removed member may have stored operations that have not arrived here yet.
   *
   * A node outside the membership removes members at once, so its saved list may be incomplete. When such a
   * node joins, it therefore leaves itself out of its saved list until a heartbeat has confirmed the members.
   */
  onMembers(list: readonly Member[]): void {
    const { node, directory, members, upstreamAddress } = this.#options;
    const { nodeId } = directory.identity;
    // Find this node in the member list by its id, or else by its name and URL. A node whose data directory
    // was wiped has a new id, while the list may still have its old one.
    const isOwn = (member: Member): boolean =>
      member.nodeId === nodeId || (member.name === node.name && member.url === node.advertiseUrl);
    const isMember = list.some(isOwn);
    // A member of the cluster must stream directly from the primary, also after a failover. A replica reports
    // its progress only to the node that it streams from, and the primary needs those reports.
    if (isMember) upstreamAddress.trackPrimary();
    const isListed = members.all.length === 0 || members.all.some((member) => member.nodeId === nodeId);
    const accepted =
      isListed || this.#unconfirmedList === undefined
        ? list
        : list.filter((member) => member.nodeId !== nodeId);
    const retained = isMember
      ? members.all.filter((member) => list.every((each) => each.nodeId !== member.nodeId))
      : [];
    // A roll call repeats the list, and must not cancel a heartbeat's confirmation that waits for the disk.
    if (JSON.stringify(list) !== JSON.stringify(this.#unconfirmedList)) this.#unconfirmedList = list;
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
      // Tell the primary at once that the member list is saved. A new member does not count toward
      // acknowledging writes until every replica has saved a list that includes it.
      if (isSaved) upstream.confirm();
    } catch (error) {
      role.fail(error);
    }
  }

  onRefused(error: ShiplogError): void {
    const { node, role, upstream, fencing, coordinator } = this.#options;
    if (role.state !== 'following') return;
    if (coordinator.changeUnderWay !== undefined && error.code === 'position-gone') return;
    switch (error.code) {
      case 'position-gone':
        node.logger.warn("the upstream no longer has this node's position: fetching a snapshot", {
          reason: error.message,
        });
        return role.apply('position-gone');
      case 'history-diverged':
      case 'follower-ahead':
        upstream.noteRefused();
        // Leave the conflict to `PromotionCoordinator`. It compares the epoch histories of all members to decide whether
        // this node or the upstream has the wrong log.
        node.logger.warn('the upstream has another history', { code: error.code, reason: error.message });
        return coordinator.wake();
      case 'duplicate-node':
        upstream.noteRefused();
        return void this.#resolveDuplicateId(error).catch((cause: unknown) => {
          // A full disk may keep this node from saving a new id, which is not fatal. The node reconnects with
          // its old id, is refused as a duplicate again, and then makes another attempt.
          if (!isDiskFull(cause)) role.fail(cause);
        });
      default:
        void fencing.diverge(error.message, error.code).catch((cause: unknown) => role.fail(cause));
    }
  }

  /**
   * Takes a new id after the upstream has refused this node as a duplicate for several seconds. One of the
   * two data directories must be a copy.
   */
  async #resolveDuplicateId({ message }: ShiplogError): Promise<void> {
    const { directory, role, generation, upstream, upstreamAddress, idChange, coordinator } = this.#options;
    const url = upstreamAddress.url!;
    // A node is also refused as a duplicate if the URL that it follows leads back to itself. Check for that
    // case, because a new id would not fix it.
    const isOwn = await coordinator.peers.isOwn(url);
    const mayChange = (): boolean =>
      role.state === 'following' && upstreamAddress.url === url && coordinator.changeUnderWay === undefined;
    // Keep the id, and let `PromotionCoordinator` reconnect, in these cases:
    // - This node is connecting to itself.
    // - This node is changing its role or its upstream.
    // If the id really is a duplicate, the next refusal calls this method again.
    if (isOwn || !mayChange()) return coordinator.wake();
    await coordinator.exclusively({ kind: 'other', activity: 'taking another id' }, async () => {
      const { followsPrimary } = directory.identity;
      await idChange.takeNewId(`${url} says: ${message}`);
      await upstreamAddress.set(url, followsPrimary);
      if (role.state === 'following') upstream.start(url, generation.engine!);
    });
  }
}
