/**
 * What failover decides, done here: this node is fenced, follows, promises itself, ends its epoch or opens
 * one. A start that finds such a change half done finishes it by the same steps.
 */
import { EpochHistory, type EpochRef, type LogPoint } from '../../protocol/epoch-history.ts';
import { ShiplogError, isShiplogError, messageOf, isDiskFull } from '../../base/errors.ts';
import type { EpochBeginKind, EpochEndOperation, Operation } from '../../protocol/operation.ts';
import { OWN_WRITE_LEVEL, WRITE_KINDS } from '../../protocol/write-level.ts';
import { keepsStep } from '../../write/acknowledgements.ts';
import type { Environment } from '../../env/environment.ts';
import type { FailoverHost, FenceKind } from './failover-host.ts';
import { findFork } from './find-fork.ts';
import { givesWay } from './find-clone.ts';
import type { PeerState } from './peer-state.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Follower } from '../replication/follower.ts';
import type { MemberList } from '../membership/member-list.ts';
import { LEASE_MS } from '../step/step-lease.ts';
import { type RoleState, commitsWrites, isEnding, servesReads } from '../role-machine.ts';
import { frameOf } from '../../storage/wal/wal.ts';
import type { DataReplacement } from '../bootstrap/data-replacement.ts';
import type { NodeCore } from '../../node/node-core.ts';

export class RoleChanges implements FailoverHost {
  readonly #core: NodeCore;
  readonly #replacement: DataReplacement;
  readonly #startedMs: number;
  #isSavingAgain = false;

  constructor(core: NodeCore, replacement: DataReplacement) {
    this.#core = core;
    this.#startedMs = core.options.environment.clock.wallMs();
    this.#replacement = replacement;
  }

  // ——— facts ———

  get environment(): Environment {
    return this.#core.options.environment;
  }

  get logger(): Logger {
    return this.#core.options.logger;
  }

  get nodeId(): string {
    return this.#core.nodeId;
  }

  get members(): MemberList {
    return this.#core.members;
  }

  get state(): RoleState {
    return this.#core.state;
  }

  get peerUrls(): readonly string[] {
    const { options, formerUrl } = this.#core;
    return [...options.peers, ...[options.follow, formerUrl].filter((url) => url !== undefined)];
  }

  get upstreamUrl(): string | null {
    return this.#core.upstreamUrl;
  }

  get followsPrimary(): boolean {
    return this.#core.directory.identity.followsPrimary;
  }

  get isLeftBehind(): boolean {
    const path = this.#core.upstream.status?.heartbeat?.path;
    return this.state === 'following' && this.followsPrimary && path !== undefined && path.length > 1;
  }

  get ended(): EpochEndOperation | undefined {
    return this.#core.engine?.wal.ended;
  }

  get reignEpochId(): string | null {
    return this.#core.directory.identity.reignEpochId;
  }

  get reignBeganIn(): string | null {
    const { reignBeganIn, reignEpochId } = this.#core.directory.identity;
    return reignBeganIn ?? reignEpochId;
  }

  get fenceReason(): string | null {
    const { fence } = this.#core.directory.identity;
    return fence === null || fence.isForeign === true ? null : fence.reason;
  }

  get isDamaged(): boolean {
    return this.#core.directory.identity.fence?.isDamage === true;
  }

  get tableDamage(): string | null {
    const finding = this.#core.engine?.tableHealth.finding;
    return finding?.isSound === false ? finding.reason : null;
  }

  get keepsStep(): boolean {
    return keepsStep(this.#core.live);
  }

  get isRejoinAllowed(): boolean {
    return this.#core.isRejoinAllowed;
  }

  peerState(): PeerState {
    const { options, nodeId, state, directory, engine, members, book, upstream, time } = this.#core;
    const { own } = this.#replacement;
    const copiedMs = directory.isCopy ? this.#startedMs : directory.identity.copiedMs;
    return {
      nodeId,
      name: options.name,
      url: options.advertiseUrl,
      state,
      clusterId: own?.clusterId ?? engine?.clusterId ?? null,
      history: own?.history ?? engine?.history ?? EpochHistory.EMPTY,
      end: own?.end ?? engine?.wal.end ?? { lsn: 0, chain: 0 },
      isEnded: this.ended !== undefined,
      isReady: engine !== undefined && servesReads(state),
      isFollowing: upstream.isFollowingPrimary,
      promises: book.promises,
      promisedMax: book.numberMax,
      heard: book.heard,
      members: members.all,
      startedMs: this.#startedMs,
      ...(copiedMs !== undefined && { copiedMs }),
      ...(engine !== undefined &&
        engine.table.writeLevel >= WRITE_KINDS.expiry.level &&
        time.isKnown && { timeMs: time.nowMs() }),
    };
  }

  hearTime(timeMs: number): void {
    const { time } = this.#core;
    if (!time.isKnown) time.syncTo(timeMs);
  }

  upstreamSilentMs(): number {
    return this.#core.upstream.silentMs;
  }

  isUpstreamQuiet(): boolean {
    return this.#core.upstream.isQuiet;
  }

  isStreamingTo(nodeId: string): boolean {
    const follower = this.#follower(nodeId);
    return follower !== undefined && follower.streamId !== null;
  }

  confirmedLsn(nodeId: string): number | null {
    return this.#follower(nodeId)?.durableLsn ?? null;
  }

  #follower(nodeId: string): Follower | undefined {
    return this.#core.generation?.downstream?.followers.all.find((follower) => follower.nodeId === nodeId);
  }

  // ——— members ———

  async dropMember(nodeId: string): Promise<void> {
    await this.members.remove(nodeId);
    this.#core.generation?.downstream?.followers.forget(nodeId);
  }

  saveAgain(): void {
    const { directory, members, upstream } = this.#core;
    const unlessFull = (error: unknown): void => {
      if (!isDiskFull(error)) this.#core.fail(error);
    };
    if (this.#isSavingAgain || (directory.isIdentitySaved && members.isSaved)) return;
    this.#isSavingAgain = true;
    const savingIdentity = directory.isIdentitySaved
      ? undefined
      : directory.setIdentity({}).catch(unlessFull);
    // Until the members are there, newcomers among them count for nothing.
    const savingMembers = members.isSaved
      ? undefined
      : members.save().then(() => upstream.confirm(), unlessFull);
    void Promise.all([savingIdentity, savingMembers]).then(() => {
      this.#isSavingAgain = false;
    });
  }

  // ——— away from being the primary ———

  fence(kind: FenceKind, reason: string): void {
    if (this.state === 'fenced') return;
    // An old primary that comes back needs nobody; the other two do.
    if (kind === 'superseded') {
      this.logger.warn(
        'this node is fenced: it acknowledges nothing more, ' +
          'and follows the new primary by itself once it has found it',
        { kind, reason },
      );
    } else {
      this.logger.error('this node is fenced: it acknowledges nothing more', { kind, reason });
    }
    this.#core.apply('superseded');
    this.#core.releaseWaiters(
      'outcome-unknown',
      'this node is not the primary any more, and does not know whether the write survives',
    );
    // A restart must not take writes either, also where nobody answers then.
    void this.#core.noteFence({ kind, reason }).catch((error: unknown) => this.#core.fail(error));
  }

  async untilIdle(): Promise<void> {
    await this.#core.generation?.groupCommit.idle();
  }

  diverge(reason: string): Promise<void> {
    return this.#core.diverge(reason);
  }

  setAside(forkLsn: number, url: string, openedEpoch: EpochRef | undefined): Promise<void> {
    return this.#replacement.setAside(forkLsn, url, openedEpoch);
  }

  async replaceDamaged(url: string): Promise<void> {
    await this.#replacement.replaceDamaged(
      url,
      await findFork(this.#core.engine!.wal, url, this.environment),
    );
  }

  // ——— following ———

  async follow({ nodeId, url }: PeerState): Promise<void> {
    const { upstream, directory } = this.#core;
    await upstream.stop();
    await this.#core.setUpstream(url, true);
    // What is being replaced stays fenced until the snapshot is there: a restart would open it again.
    if (this.state !== 'bootstrapping') await directory.setIdentity({ fence: null });
    this.#core.isRejoinAllowed = false;
    // Whoever we follow holds all that we do. It counts where everybody knows it: else others could be
    // promoted without it. Both have to be known: should the new one be lost, this node is the other that has
    // it. An emptied one is another node at the same address.
    const isKnown = [this.nodeId, nodeId].every((id) =>
      this.members.all.some((member) => member.nodeId === id && member.isSettled === true),
    );
    this.#core.releaseWaiters(
      'ack-timeout',
      'the primary has changed: the new one has the write, but too few others have confirmed it',
      isKnown ? 1 : 0,
    );
    await this.#core.fulfilPromises();
    if (this.state === 'bootstrapping' || isEnding(this.state)) return;
    this.#core.generation?.admitFollowers();
    // A bootstrap may have come to its end meanwhile, and have begun to follow.
    await upstream.stop();
    if (isEnding(this.state)) return;
    this.#core.apply('primary-found');
  }

  async giveWay(clone: PeerState, isFollowed: boolean): Promise<boolean> {
    const { directory, engine } = this.#core;
    const { wal } = engine!;
    // A copy that starts for the first time has written nothing.
    const forkLsn = directory.isCopy ? wal.end.lsn : await findFork(wal, clone.url, this.environment);
    if (!isFollowed && !givesWay(this.peerState(), clone, forkLsn)) return false;
    const reason =
      `${clone.name} (${clone.url}) is the primary with this node's id: ` +
      'one data directory is a copy of the other';
    if (commitsWrites(this.state) || forkLsn < wal.end.lsn) this.fence('superseded', reason);
    await this.untilIdle();
    if (forkLsn < wal.end.lsn) {
      await this.#replacement.replaceDamaged(clone.url, forkLsn, () => this.#core.becomeAnother(reason));
    } else {
      await this.#core.becomeAnother(reason);
      await this.follow(clone);
    }
    return true;
  }

  followAgain(): void {
    const { engine, upstream, upstreamUrl } = this.#core;
    if (engine !== undefined) upstream.startAgain(upstreamUrl!, engine);
  }

  async pauseFollowing(): Promise<void> {
    await this.#core.upstream.stop();
    if (this.state === 'following' || this.state === 'handed-over') this.#core.apply('promised');
  }

  resumeFollowing(): void {
    if (this.state !== 'promised') return;
    this.#core.isRejoinAllowed = false;
    // A primary that handed over has nobody to follow until its target, or it itself, opens an epoch.
    this.#core.apply(this.#core.directory.identity.role === 'primary' ? 'released-handed-over' : 'released');
  }

  // ——— the end of an epoch, and the next one ———

  async endEpoch(targetNodeId: string, nextEpoch: EpochRef): Promise<LogPoint> {
    const { engine, groupCommit } = this.#core.generation!;
    const { committer, history, wal } = engine;
    this.#core.apply('handover-begun');
    try {
      // Taken writes are finished: from here on new ones wait outside.
      await groupCommit.idle();
      await this.#untilShownInStep(wal.end.lsn);
      if (this.state !== 'handing-over') {
        throw new ShiplogError('promotion-refused', `this node is ${this.state}`);
      }
      const epoch = history.current!;
      await committer.commit([
        frameOf([{ kind: 'epoch-end', targetNodeId, nextEpoch }], { epoch, wallMs: this.#core.time.nowMs() }),
      ]);
    } catch (error) {
      if (this.state === 'handing-over' && !isShiplogError(error, 'log-poisoned')) {
        this.#core.apply('handover-failed');
      }
      throw error;
    }
    if (this.state === 'handing-over') this.#core.apply('epoch-ended');
    return wal.end;
  }

  /**
   * Replicas confirm to the new primary after a handover, so writes that wait for those in step are answered
   * before it.
   */
  async #untilShownInStep(lsn: number): Promise<void> {
    if (!this.keepsStep) return;
    // A write that still waits then is told so when the primary has changed.
    await this.#core.acknowledgements
      .reached(lsn, 'step', 2 * LEASE_MS, () => new ShiplogError('ack-timeout', 'a replica in step is late'))
      .catch(() => {});
  }

  async untilEnded(epochId: string, signal: AbortSignal): Promise<void> {
    const { wal } = this.#core.engine!;
    while (wal.ended?.nextEpoch.id !== epochId) await wal.durable.reached(wal.end.lsn + 1, signal);
  }

  async openEpoch(
    begin: EpochBeginKind,
    epoch: EpochRef,
    acceptedLoss: number | null,
    onWaiting?: (reason: string) => void,
  ): Promise<LogPoint> {
    await this.#core.upstream.stop();
    if (this.state === 'primary') {
      this.#core.apply('handover-begun');
      await this.untilIdle();
    }
    this.#refuseWhenEnding();
    const end = await this.#beginEpoch(begin, epoch, acceptedLoss);
    try {
      await this.#core.whenThereIsRoom(
        `take up epoch ${epoch.number}`,
        () => this.becomePrimary(epoch),
        onWaiting,
      );
      this.#refuseWhenEnding();
    } catch (error) {
      // The epoch has begun: only a restart brings role and log together again.
      this.#core.fail(error);
      throw new ShiplogError(
        'outcome-unknown',
        `epoch ${epoch.number} is in this node's log, but the node could not become its primary: ` +
          `${messageOf(error)}; it does so when it starts again`,
        { cause: error },
      );
    }
    this.#core.generation?.admitFollowers();
    this.#core.apply('epoch-opened');
    return end;
  }

  #refuseWhenEnding(): void {
    if (isEnding(this.state)) throw new ShiplogError('stopping', 'this node is stopping');
  }

  async #beginEpoch(begin: EpochBeginKind, epoch: EpochRef, acceptedLoss: number | null): Promise<LogPoint> {
    try {
      return await this.commitEpochBegin(begin, epoch, acceptedLoss);
    } catch (error) {
      if (isShiplogError(error, 'log-poisoned')) {
        throw new ShiplogError(
          'outcome-unknown',
          `epoch ${epoch.number} may have begun: ${error.message}; when this node starts again, ` +
            'it completes or cancels the promotion',
          { cause: error },
        );
      }
      // A primary that promoted itself goes on in its old epoch.
      if (this.state === 'handing-over') this.#core.apply('handover-failed');
      throw error;
    }
  }

  /** Resolves, with the log's end, once the record is durable. */
  async commitEpochBegin(
    begin: EpochBeginKind,
    epoch: EpochRef,
    acceptedLoss: number | null,
  ): Promise<LogPoint> {
    const { wal, committer } = this.#core.engine!;
    const parent = wal.history.current;
    const opening: Operation = {
      kind: 'epoch-begin',
      begin,
      epoch,
      parent: parent === undefined ? null : { number: parent.number, id: parent.id },
      parentEnd: wal.end,
      acceptedLoss,
    };
    await committer.commit([frameOf([opening], { epoch, wallMs: this.#core.time.nowMs() })]);
    return wal.end;
  }

  /** After the epoch-begin record: a crash between the two is finished by the promise to oneself. */
  async becomePrimary(epoch: EpochRef): Promise<void> {
    const { options, directory, members, book, upstreamUrl, nodeId } = this.#core;
    if (upstreamUrl !== null) await members.keepUrl(upstreamUrl);
    const reignBeganIn = directory.identity.role === 'primary' ? (this.reignBeganIn ?? undefined) : undefined;
    await directory.setIdentity({
      role: 'primary',
      upstreamUrl: null,
      reignEpochId: epoch.id,
      reignBeganIn,
      fence: null,
    });
    await book.withdrawAll();
    this.#core.clearUpstream();
    this.#core.isRejoinAllowed = false;
    this.#core.engine?.tableHealth.beginTerm();
    await members.add({ nodeId, name: options.name, url: options.advertiseUrl, writeLevel: OWN_WRITE_LEVEL });
    await this.#core.generation?.downstream?.beginTerm();
  }
}
