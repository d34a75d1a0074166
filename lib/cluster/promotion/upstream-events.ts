/** Handles what a replica gets from its upstream besides the log: heartbeats, member lists and refusals. */
import { type ShiplogError, isDiskFull } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import { Component } from '../component.ts';
import type { Coordination } from '../coordination.ts';
import { fulfilVotes } from '../votes/fulfil-votes.ts';
import type { AnnouncedPosition } from '../votes/vote-book.ts';
import type { Member } from '../membership/member-list.ts';
import type { HeartbeatFrame } from '../replication/stream-protocol.ts';
import type { UpstreamListener } from '../replication/upstream-link.ts';

interface UpstreamEventsDependencies extends Coordination {
  readonly onHeartbeat: (heartbeat: HeartbeatFrame) => void;
}

export class UpstreamEvents extends Component<UpstreamEventsDependencies> implements UpstreamListener {
  /** The latest member list, until a heartbeat straight from the primary confirms it (see `onMembers`). */
  #unconfirmedList: readonly Member[] | undefined = [];
  /** According to the last heartbeat. */
  #primaryNodeId: string | undefined;
  // Every heartbeat retries these two steps, so a lasting failure is logged only once.
  readonly #positionSaveFailure = new LogOnce(
    this.shared.logger,
    'what the primary announced could not be written down',
  );
  readonly #voteRemovalFailure = new LogOnce(
    this.shared.logger,
    'the vote for a promotion that has succeeded could not be removed',
  );

  /**
   * Saves the primary's position if it is ahead of this log. In a later promotion, that position shows how
   * many operations this replica lacks.
   */
  onHeartbeat(heartbeat: HeartbeatFrame): void {
    const { book, time, role, generation } = this.shared;
    const { epoch, lsn, path } = heartbeat;
    this.shared.onHeartbeat(heartbeat);
    // `path` lists the nodes that the heartbeat has passed, from the primary on. If it is empty, the time is
    // not a primary's.
    if (path.length > 0) {
      time.syncTo(heartbeat.timeMs ?? heartbeat.wallMs);
      time.ofDay.follow(heartbeat.corrections ?? []);
    }
    this.#removeFulfilledVotes();
    const saved = book.announced;
    const primaryNodeId = path[0];
    // Wake the requests that wait for a new primary, such as a forwarded write that the former one refused.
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

  /** Resolves with false if the save fails. */
  async #savePrimaryPosition(position: AnnouncedPosition): Promise<boolean> {
    const { book, members } = this.shared;
    try {
      // Save the member list before a new primary's id. Once that id is saved, a failover assumes that this
      // primary has failed, and does not ask it for the list.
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
    this.shared.role.changes.fire();
    this.#removeFulfilledVotes();
  }

  #removeFulfilledVotes(): void {
    const { book, generation } = this.shared;
    // A failure is harmless, because the next heartbeat retries.
    void fulfilVotes(book, generation.engine).then(
      () => this.#voteRemovalFailure.end(),
      (error: unknown) => this.#voteRemovalFailure.note(error),
    );
  }

  /**
   * Adds new members at once, but removes members only after a heartbeat straight from the primary has
   * confirmed the list.
   *
   * Removing a member earlier could lose writes. A promotion must ask every node that may have an
   * acknowledged write, and asks only the members that it knows. Before the heartbeat:
   * - the list may be an outdated one, passed on by a replica;
   * - the removed member may have stored operations that have not arrived here yet.
   *
   * A node outside the membership removes members at once, so its saved list may be incomplete. When such a
   * node joins, it therefore leaves itself out of its saved list until a heartbeat has confirmed the members.
   */
  onMembers(list: readonly Member[]): void {
    const { directory, members, replicaRole } = this.shared;
    const { nodeId } = directory.identity;
    const isMember = !replicaRole.isReadReplica && replicaRole.isIn(list);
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
    if (JSON.stringify(list) !== JSON.stringify(this.shared.members.all)) await this.#replaceMembers(list);
  }

  async #replaceMembers(list: readonly Member[]): Promise<void> {
    // An empty list comes from a wiped upstream, and says nothing about the real membership.
    if (list.length === 0) return;
    const { members, role, upstream, fullDisk } = this.shared;
    try {
      const isSaved = await fullDisk.trySave('save the list of members', () => members.replace(list));
      // Tell the primary at once, because a new member counts toward acknowledging writes only when it is
      // settled.
      if (isSaved) upstream.confirm();
    } catch (error) {
      role.fail(error);
    }
  }

  onRefused(error: ShiplogError): void {
    const { logger, role, upstream, fencing, coordinator } = this.shared;
    if (role.state !== 'following') return;
    if (coordinator.changeUnderWay !== undefined && error.code === 'position-gone') return;
    switch (error.code) {
      case 'position-gone':
        logger.warn("the upstream no longer has this node's position: fetching a snapshot", {
          reason: error.message,
        });
        return role.apply('position-gone');
      case 'history-diverged':
      case 'follower-ahead':
        upstream.noteRefused();
        // The coordinator compares the epoch histories of all members, to decide which log is wrong.
        logger.warn('the upstream has another history', { code: error.code, reason: error.message });
        return coordinator.wake();
      case 'duplicate-node':
        upstream.noteRefused();
        return void this.#resolveDuplicateId(error).catch((cause: unknown) => {
          // A full disk is not fatal. The node reconnects with its old id, is refused again, and then
          // retries.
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
    const { role, generation, upstream, upstreamAddress, idChange, coordinator } = this.shared;
    const url = upstreamAddress.url!;
    // A node whose upstream URL leads back to itself is refused as a duplicate too. A new id would not fix
    // that.
    const isOwn = await coordinator.peers.isOwn(url);
    const mayChange = (): boolean =>
      role.state === 'following' && upstreamAddress.url === url && coordinator.changeUnderWay === undefined;
    // The coordinator reconnects. If the id really is a duplicate, the next refusal calls this method again.
    if (isOwn || !mayChange()) return coordinator.wake();
    await coordinator.exclusively({ kind: 'other', activity: 'taking another id' }, async () => {
      await idChange.takeNewId(`${url} says: ${message}`);
      await upstreamAddress.set(url);
      if (role.state === 'following') upstream.start(url, generation.engine!);
    });
  }
}
