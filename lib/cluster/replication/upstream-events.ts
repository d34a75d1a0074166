/** What an upstream tells beside the log, and what that means for this node. */
import { type ShiplogError, isDiskFull } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Failover } from '../failover/failover.ts';
import type { HeardPosition } from '../failover/vote-book.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { Member } from '../membership/member-list.ts';
import type { HeartbeatFrame } from './stream-protocol.ts';
import type { NodeCore } from '../../node/node-core.ts';
import type { UpstreamListener } from './upstream-link.ts';

export class UpstreamEvents implements UpstreamListener {
  readonly #core: NodeCore;
  readonly #failover: Failover;
  /**
   * The last list of members that came, until the primary itself has said since where it is: see
   * #replaceMembers.
   */
  #unprovenList: readonly Member[] | undefined = [];
  /** As the last heartbeat has it. */
  #primaryNodeId: string | undefined;
  /** Both are tried again with the next heartbeat. */
  readonly #hearingTrouble: LogOnce;
  readonly #promiseTrouble: LogOnce;

  constructor(core: NodeCore, failover: Failover) {
    this.#core = core;
    this.#failover = failover;
    this.#hearingTrouble = new LogOnce(
      core.options.logger,
      'what the primary announced could not be written down',
    );
    this.#promiseTrouble = new LogOnce(
      core.options.logger,
      'the promise to a promotion that has succeeded could not be removed',
    );
  }

  /** What the primary has and we lack is written down: a promotion has to know of it. */
  heardHeartbeat(heartbeat: HeartbeatFrame): void {
    const { epoch, lsn, path } = heartbeat;
    this.#core.noteUpstream(heartbeat);
    // A replica that has heard nothing of a primary knows no time but its own.
    if (path.length > 0) this.#core.time.syncTo(heartbeat.timeMs ?? heartbeat.wallMs);
    this.#notePromisesFulfilled();
    const { heard } = this.#core.book;
    const primaryNodeId = path[0];
    // Writes that the last one refused may wait for this.
    if (primaryNodeId !== this.#primaryNodeId) this.#core.changes.fire();
    this.#primaryNodeId = primaryNodeId;
    const isNews =
      heard === null ||
      heard.epoch.id !== epoch.id ||
      heard.primaryNodeId !== primaryNodeId ||
      (lsn > heard.lsn && lsn > (this.#core.engine?.wal.end.lsn ?? 0));
    const noted =
      primaryNodeId !== undefined && isNews
        ? this.#noteHeard({ epoch, lsn, primaryNodeId })
        : Promise.resolve(true);
    const list = this.#unprovenList;
    if (path.length === 1 && list !== undefined) {
      void noted.then((isNoted) =>
        isNoted && this.#unprovenList === list ? this.#takeProven(list) : undefined,
      );
    }
  }

  /** Resolves with false where it could not be written down. */
  async #noteHeard(heard: HeardPosition): Promise<boolean> {
    const { book, members } = this.#core;
    try {
      // A promotion need not ask the last primary: who takes this one for it has to know everybody whom this
      // one knows.
      if (book.heard?.primaryNodeId !== heard.primaryNodeId) await members.save();
      await book.hear(heard);
      this.#hearingTrouble.end();
      return true;
    } catch (error) {
      this.#hearingTrouble.note(error);
      return false;
    }
  }

  historyChanged(): void {
    this.#core.changes.fire();
    this.#notePromisesFulfilled();
  }

  #notePromisesFulfilled(): void {
    // One that stays until the next heartbeat does no harm.
    void this.#core.fulfilPromises().then(
      () => this.#promiseTrouble.end(),
      (error: unknown) => this.#promiseTrouble.note(error),
    );
  }

  heardMembers(list: readonly Member[]): void {
    const { members, nodeId, options } = this.#core;
    // A node that was emptied finds what it was.
    const isOwn = (member: Member): boolean =>
      member.nodeId === nodeId || (member.name === options.name && member.url === options.advertiseUrl);
    const isMember = list.some(isOwn);
    // Everybody counts on a member's confirmations, which only the primary hears.
    if (isMember) this.#core.followPrimaryFromHereOn();
    const isListed = members.all.length === 0 || members.all.some((member) => member.nodeId === nodeId);
    const proven =
      isListed || this.#unprovenList === undefined ? list : list.filter((member) => member.nodeId !== nodeId);
    const lacking = isMember
      ? members.all.filter((member) => list.every((each) => each.nodeId !== member.nodeId))
      : [];
    this.#unprovenList = list;
    void this.#replaceMembers([...proven, ...lacking].slice(0, LIMITS.membersMax));
  }

  async #takeProven(list: readonly Member[]): Promise<void> {
    this.#unprovenList = undefined;
    if (JSON.stringify(list) !== JSON.stringify(this.#core.members.all)) await this.#replaceMembers(list);
  }

  /**
   * Others count on a member to ask all who may have confirmed a write before it is promoted. So it forgets
   * one only when the primary itself has said where it is: a replica's list may be older than ours, and who
   * was forgotten may have confirmed what has not come here yet. For the same reason a node that was no
   * member is one from then on only: it has forgotten others.
   */
  async #replaceMembers(list: readonly Member[]): Promise<void> {
    // An upstream that was emptied has none yet, and says nothing about who is a member.
    if (list.length === 0) return;
    const { members, upstream } = this.#core;
    try {
      const isSaved = await this.#core.ifThereIsRoom('save the list of members', () => members.replace(list));
      // Until the primary knows that it is durable here, those who are new in it count for nothing.
      if (isSaved) upstream.confirm();
    } catch (error) {
      this.#core.fail(error);
    }
  }

  /**
   * Another process has followed under this node's id for seconds: one of the two data directories is a copy
   * of the other.
   */
  async #leaveId({ message }: ShiplogError): Promise<void> {
    const core = this.#core;
    const url = core.upstreamUrl!;
    // A node that follows itself needs another upstream, not another id.
    const isOwn = await this.#failover.peers.isOwn(url);
    const mayChange = (): boolean =>
      core.state === 'following' && core.upstreamUrl === url && this.#failover.changeUnderWay === undefined;
    // Else it asks again, and comes back here.
    if (isOwn || !mayChange()) return this.#failover.wake();
    await this.#failover.exclusively({ kind: 'other', activity: 'taking another id' }, async () => {
      const { followsPrimary } = core.directory.identity;
      await core.becomeAnother(`${url} says: ${message}`);
      await core.setUpstream(url, followsPrimary);
      if (core.state === 'following') core.upstream.start(url, core.engine!);
    });
  }

  refused(error: ShiplogError): void {
    const { options, upstream } = this.#core;
    if (this.#core.state !== 'following') return;
    if (this.#failover.changeUnderWay !== undefined && error.code === 'position-gone') return;
    switch (error.code) {
      case 'position-gone':
        options.logger.warn("the upstream no longer has this node's position: fetching a snapshot", {
          reason: error.message,
        });
        return this.#core.apply('position-gone');
      case 'history-diverged':
      case 'follower-ahead':
        upstream.noteRefused();
        // Whether we have left the history, or the upstream has, is judged from all members' histories.
        options.logger.warn('the upstream has another history', { code: error.code, reason: error.message });
        return this.#failover.wake();
      case 'duplicate-node':
        upstream.noteRefused();
        return void this.#leaveId(error).catch((cause: unknown) => {
          // It is refused again, and comes back here.
          if (!isDiskFull(cause)) this.#core.fail(cause);
        });
      default:
        void this.#core.diverge(error.message, error.code).catch((cause: unknown) => this.#core.fail(cause));
    }
  }
}
