/**
 * What the parts of a node share: what it is doing, whom it follows, and the generation that is open. Whoever
 * wants its role changed tells an event; cluster/role-machine says what comes of it, and that is done here
 * alone.
 */
import { Broadcast } from '../base/async/broadcast.ts';
import { retryWhileDiskFull } from '../env/disk/disk-full-retry.ts';
import { type ErrorCode, ShiplogError, assert, messageOf, unreachable, isDiskFull } from '../base/errors.ts';
import { POSITION_ZERO, formatPosition } from '../protocol/position.ts';
import { Acknowledgements, type ConfirmedMember, keepsStep } from '../write/acknowledgements.ts';
import { randomId } from '../env/random.ts';
import type { VoteBook } from '../cluster/failover/vote-book.ts';
import type { MemberList } from '../cluster/membership/member-list.ts';
import type { HeartbeatFrame } from '../cluster/replication/stream-protocol.ts';
import {
  type RoleEffect,
  type RoleEvent,
  type RoleState,
  commitsWrites,
  isEnding,
  servesReads,
  transition,
} from '../cluster/role-machine.ts';
import { ClusterTime } from '../storage/table/cluster-time.ts';
import type { DataDirectory, Fence } from '../storage/directory/data-directory.ts';
import type { Engine } from '../storage/engine.ts';
import type { LiveNodeOptions, NodeOptions } from './node-options.ts';
import { OpenGeneration } from './open-generation.ts';
import type { SnapshotTrouble } from '../cluster/bootstrap/snapshot-failure.ts';
import { UpstreamLink, type UpstreamListener } from '../cluster/replication/upstream-link.ts';

export interface NodeCoreOptions {
  readonly node: NodeOptions;
  readonly directory: DataDirectory;
  readonly members: MemberList;
  readonly book: VoteBook;
  /** Told what comes from the upstream beside the log. */
  readonly listener: () => UpstreamListener;
  /** This node's data has to be replaced by a snapshot. */
  readonly onBootstrap: () => void;
  /** Why none comes at the moment. */
  readonly snapshotTrouble: () => SnapshotTrouble | undefined;
  /** See `Failover.askBriefly`. */
  readonly askMembers: () => Promise<void>;
  /** See `EngineOptions`. */
  readonly freeBytes: () => Promise<number>;
}

/** A restart may be wrong by so much. */
const CLOCK_NOTED_MS = 1_000;

export class NodeCore {
  readonly options: NodeOptions;
  readonly directory: DataDirectory;
  readonly members: MemberList;
  readonly book: VoteBook;
  readonly upstream: UpstreamLink;
  readonly acknowledgements: Acknowledgements;
  readonly time: ClusterTime;
  /** Fires when the role or the history has changed: whoever waits judges again. */
  readonly changes = new Broadcast();
  /** Fires when more of the log may be shown by all nodes in step. */
  readonly everywhere = new Broadcast();
  /** Resolves, with the reason, when the node can't go on: the process has to end. */
  readonly failed: Promise<Error>;
  /** What may change while the node runs, as it is now. */
  live: LiveNodeOptions;
  /**
   * Where this node was when it ran before, if that is elsewhere: the node that its data directory was copied
   * from may live there.
   */
  readonly formerUrl: string | undefined;
  /** See `FailoverHost.isRejoinAllowed`. */
  isRejoinAllowed = false;
  readonly #hooks: Pick<NodeCoreOptions, 'onBootstrap' | 'snapshotTrouble' | 'freeBytes' | 'askMembers'>;
  #state: RoleState = 'starting';
  #upstreamUrl: string | null = null;
  #generation: OpenGeneration | undefined;
  #failure: Error | undefined;
  #onFailed: (error: Error) => void = () => {};

  constructor(options: NodeCoreOptions) {
    const { node, directory, members, book, listener, onBootstrap, snapshotTrouble, freeBytes, askMembers } =
      options;
    this.#hooks = { onBootstrap, snapshotTrouble, freeBytes, askMembers };
    this.options = node;
    this.directory = directory;
    this.members = members;
    this.book = book;
    this.live = node.live;
    this.formerUrl = members.all.find(
      ({ nodeId, url }) => nodeId === this.nodeId && url !== node.advertiseUrl,
    )?.url;
    this.failed = new Promise((resolve) => {
      this.#onFailed = resolve;
    });
    for (const each of [directory, members, book]) each.onDiskFailed = (error) => this.fail(error);
    this.time = new ClusterTime({
      clock: node.environment.clock,
      leads: () => commitsWrites(this.#state),
      clockAheadMs: directory.identity.clockAheadMs,
    });
    this.acknowledgements = new Acknowledgements({
      clock: node.environment.clock,
      others: () => this.#confirmedMembers(),
      minAppliedLsn: () => this.#generation?.downstream?.leases.minAppliedLsn ?? Number.POSITIVE_INFINITY,
    });
    this.upstream = new UpstreamLink({
      node,
      nodeId: () => this.nodeId,
      members,
      followsPrimary: () => this.directory.identity.followsPrimary,
      listener,
      onMinAppliedLsn: () => this.everywhere.fire(),
      onSinkFailed: (error) => this.fail(error),
    });
  }

  get nodeId(): string {
    return this.directory.identity.nodeId;
  }

  get state(): RoleState {
    return this.#state;
  }

  get failure(): Error | undefined {
    return this.#failure;
  }

  #confirmedMembers(): readonly ConfirmedMember[] {
    const downstream = this.#generation?.downstream;
    if (downstream !== undefined) return downstream.membership.confirmedMembers;
    return this.members.all
      .filter((member) => member.nodeId !== this.nodeId)
      .map(({ nodeId }) => ({ nodeId, durableLsn: null }));
  }

  // ——— role ———

  /** Something has happened that may change the role. */
  apply(event: RoleEvent): void {
    const { state, effects } = transition(this.#state, event);
    if (state !== this.#state) {
      this.options.logger.info('the node changes its state', {
        from: this.#state,
        to: state,
        because: event,
      });
    }
    this.#state = state;
    this.changes.fire();
    for (const effect of effects) this.#carryOut(effect);
  }

  #carryOut(effect: RoleEffect): void {
    switch (effect) {
      case 'start-receiver':
        if (this.#generation !== undefined) this.upstream.start(this.#upstreamUrl!, this.#generation.engine);
        return;
      case 'stop-receiver':
        // Mostly it has ended by itself, or whoever changed the role has waited for that: fencing waits for
        // nothing.
        void this.upstream.stop();
        return;
      case 'drop-followers':
        this.#generation?.dropFollowers('this node is not the primary any more');
        return;
      case 'bootstrap':
        return this.#hooks.onBootstrap();
      default:
        unreachable(effect);
    }
  }

  /**
   * The process whose data directory this one's is a copy of may confirm and promise under the id that both
   * have: this one takes another.
   */
  async becomeAnother(because: string): Promise<void> {
    const { options, directory, book } = this;
    await this.upstream.stop();
    const formerNodeId = this.nodeId;
    await this.ifThereIsRoom('note the new id of this node', async () => {
      await directory.beginAs(randomId(options.environment.random));
      await book.beginAs(this.nodeId);
    });
    options.logger.warn('this node goes on as a replica with an id of its own', {
      because,
      nodeId: this.nodeId,
      formerNodeId,
    });
    // They know it under the former id.
    this.#generation?.dropFollowers('this node has another id');
    this.#generation?.admitFollowers();
  }

  /** Stops following, and waits for an operator. */
  async diverge(cause: string, code?: ErrorCode): Promise<void> {
    // The upstream's own words are about itself.
    const reason =
      code === 'other-cluster'
        ? `${this.#upstreamUrl} belongs to another cluster than this node's data: ` +
          'where follow names the wrong node, correct it and restart'
        : cause;
    await this.upstream.stop();
    if (isEnding(this.#state) || this.#state === 'diverged') return;
    this.options.logger.error('this node does not follow any more, and keeps everything as it is', {
      reason,
    });
    const fence: Fence = {
      kind: 'diverged',
      reason,
      isDamage: code === 'chain-mismatch',
      isForeign: code === 'other-cluster',
    };
    this.apply('history-diverged');
    await this.noteFence(fence);
  }

  /** A node that ended where the disk is full would come back, and know of no fence. */
  async noteFence(fence: Fence | null): Promise<void> {
    await this.ifThereIsRoom('note whether this node is fenced', () => this.directory.setIdentity({ fence }));
  }

  /** For good: the process has to end. */
  fail(error: unknown): void {
    if (error === this.#failure) return;
    if (this.#failure !== undefined || this.#state === 'stopping') {
      this.options.logger.error('another failure while the node ends', { reason: messageOf(error) });
      return;
    }
    this.#failure = error instanceof Error ? error : new Error(messageOf(error));
    this.options.logger.error('the node can not go on', { reason: messageOf(error) });
    this.apply('fault');
    this.#onFailed(this.#failure);
  }

  // ——— whom it follows ———

  get upstreamUrl(): string | null {
    return this.#upstreamUrl;
  }

  /** From here on this node is a replica of `upstreamUrl`, also after a restart. */
  async setUpstream(upstreamUrl: string, followsPrimary: boolean): Promise<void> {
    const upstream = {
      role: 'replica',
      upstreamUrl,
      configuredFollow: this.options.follow ?? null,
      followsPrimary,
    } as const;
    // Durable first: what could not be written down is not followed, but tried again.
    await this.directory.setIdentity(upstream).catch((error: unknown) => {
      if (!isDiskFull(error) || !this.directory.hasSaved(upstream)) throw error;
    });
    this.#upstreamUrl = upstreamUrl;
  }

  /** It is the primary: nobody is followed. */
  clearUpstream(): void {
    this.#upstreamUrl = null;
  }

  /** Its heartbeats tell whether the upstream is the primary, or a replica that somebody chose. */
  noteUpstream({ path }: HeartbeatFrame): void {
    if (path.length === 1) this.followPrimaryFromHereOn();
  }

  followPrimaryFromHereOn(): void {
    if (this.directory.identity.followsPrimary) return;
    void this.ifThereIsRoom('note what the upstream is', () =>
      this.directory.setIdentity({ followsPrimary: true }),
    ).catch((error: unknown) => this.fail(error));
  }

  // ——— the generation ———

  get generation(): OpenGeneration | undefined {
    return this.#generation;
  }

  get engine(): Engine | undefined {
    return this.#generation?.engine;
  }

  /** Do reads here show all that was answered at `ack=step`? */
  get isInStep(): boolean {
    if (this.#state !== 'primary') return this.upstream.minAppliedLsn >= 0 && this.upstream.isInStep;
    const downstream = this.#generation?.downstream;
    return (
      !keepsStep(this.live) ||
      (downstream !== undefined && downstream.leases.minAppliedLsn >= 0 && downstream.leases.isFollowed)
    );
  }

  /** Up to here all nodes in step show the log; -1 while nobody knows, Infinity where there are no others. */
  get minAppliedLsn(): number {
    return this.#state === 'primary'
      ? (this.#generation?.downstream?.leases.minAppliedLsn ?? Number.POSITIVE_INFINITY)
      : this.upstream.minAppliedLsn;
  }

  async openGeneration(): Promise<void> {
    assert(this.#generation === undefined, 'another generation is open');
    this.#generation = await OpenGeneration.open({
      node: this.options,
      directory: this.directory,
      time: this.time,
      onSecond: () => this.#noteClock(),
      members: this.members,
      acknowledgements: this.acknowledgements,
      onConfirmed: () => this.everywhere.fire(),
      askMembers: this.#hooks.askMembers,
      lastHeartbeat: () => this.upstream.lastHeartbeat,
      mayCommit: () => this.#mayCommit(),
      queueBytesMax: () => this.live.queueBytesMax,
      keepsStep: () => keepsStep(this.live),
      freeBytes: this.#hooks.freeBytes,
      // Until the others were asked, it may be an old primary, with writes that only it has.
      keepsLog: () => this.#state === 'starting' || this.directory.identity.fence !== null,
      isEnding: () => isEnding(this.#state),
      onFailed: (error) => this.fail(error),
      onTableMoved: () => this.#noteTableFile(),
    }).catch((error: unknown) => {
      // A replay that ends since the node does is not what it ends from.
      throw this.#failure ?? error;
    });
    await this.#noteTableFile();
  }

  /** The next start goes on with the time of the cluster, though this machine's clock may say another. */
  #noteClock(): void {
    const { clockAheadMs } = this.time;
    if (Math.abs(clockAheadMs - (this.directory.identity.clockAheadMs ?? 0)) < CLOCK_NOTED_MS) return;
    void this.ifThereIsRoom('note how far the clock of this machine is off', () =>
      this.directory.setIdentity({ clockAheadMs }),
    ).catch((error: unknown) => this.fail(error));
  }

  /** By it the next start notices that the file was replaced. */
  async #noteTableFile(): Promise<void> {
    const tableFile = this.options.stores.fileMarkOf(this.directory.current!.generation.databasePath);
    if (tableFile !== this.directory.identity.tableFile) {
      await this.ifThereIsRoom('note which file the table is in', () =>
        this.directory.setIdentity({ tableFile }),
      );
    }
  }

  /** A primary that stops finishes what it has taken. */
  #mayCommit(): boolean {
    const { role, fence } = this.directory.identity;
    return commitsWrites(this.#state) || (this.#state === 'stopping' && role === 'primary' && fence === null);
  }

  async closeGeneration(reason: string): Promise<void> {
    const generation = this.#generation;
    if (generation === undefined) return;
    await generation.finish(reason);
    // They are told positions, which takes the open log.
    this.releaseWaiters(
      'ack-timeout',
      'stored by this node, which ends before enough replicas have confirmed it',
    );
    this.#generation = undefined;
    await generation.engine.close();
  }

  /** After a clean stop: a copy that is made from here on needs no check. */
  async noteClosed(): Promise<void> {
    const { directory, options } = this;
    if (this.#state !== 'stopping' || this.#generation !== undefined || directory.current === undefined) {
      return;
    }
    const closedTable = options.stores.markOf(directory.current.generation.databasePath);
    await this.ifThereIsRoom('note that the table is closed', () => directory.setIdentity({ closedTable }));
  }

  /** Nobody confirms here any more what writes wait for; `heldBy` others have all of it. */
  releaseWaiters(code: 'outcome-unknown' | 'ack-timeout', reason: string, heldBy = 0): void {
    this.acknowledgements.release((lsn) => {
      const position = formatPosition(this.engine?.history.positionOf(lsn) ?? POSITION_ZERO);
      return new ShiplogError(code, `${position}: ${reason}`, { extra: { position } });
    }, heldBy);
  }

  /** The log is in a later epoch, and has all that was promised up to there. */
  async fulfilPromises(): Promise<void> {
    const number = this.engine?.history.current?.number;
    if (number !== undefined) await this.book.fulfil(number);
  }

  /**
   * For what holds until the next start also where it could not be written down.
   * @returns false where the disk is full.
   */
  async ifThereIsRoom(what: string, work: () => Promise<void>): Promise<boolean> {
    try {
      await work();
      return true;
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      this.options.logger.warn(`no disk space to ${what}`, { reason: error.message });
      return false;
    }
  }

  /** For what can't be taken back: it is tried again while the disk is full. `onWaiting` is told once. */
  async whenThereIsRoom(
    what: string,
    work: () => Promise<void>,
    onWaiting: (reason: string) => void = () => {},
  ): Promise<void> {
    const { environment, logger } = this.options;
    await retryWhileDiskFull({
      clock: environment.clock,
      attempt: work,
      onDiskFull: (error, isFirst) => {
        if (isEnding(this.#state)) throw error;
        if (!isFirst) return;
        logger.warn(`no disk space to ${what}; trying again`, { reason: error.message });
        onWaiting(
          `no disk space to ${what} on ${this.options.name} (${this.options.advertiseUrl}): ` +
            'make room there; trying again',
        );
      },
    });
  }

  // ——— may it answer? ———

  /** @throws ShiplogError `not-ready` while there is no consistent state that may be shown. */
  readableEngine(): Engine {
    const { engine } = this;
    if (engine === undefined || !servesReads(this.#state)) throw this.notReady();
    return engine;
  }

  notReady(): ShiplogError {
    // A fence stays until there is a snapshot.
    const trouble = this.#hooks.snapshotTrouble();
    if (trouble !== undefined) return this.#noSnapshot(trouble);
    const { fence } = this.directory.identity;
    if (fence !== null) return new ShiplogError('not-ready', `this node is ${this.#state}: ${fence.reason}`);
    return new ShiplogError('not-ready', `this node is ${this.#state}; ask another one, or wait`);
  }

  #noSnapshot(trouble: SnapshotTrouble): ShiplogError {
    // In a circle the upstream quotes this node. Quoting it back would make the message longer each time.
    const isCircle = trouble.waitingNodeIds.includes(this.nodeId);
    const reason = isCircle
      ? 'that node waits for this one; set follow so that it leads to the primary'
      : trouble.reason;
    const waitingNodeIds = [this.nodeId, ...(isCircle ? [] : trouble.waitingNodeIds)];
    const message = `this node is ${this.#state}, and gets no snapshot from ${this.#upstreamUrl}: ${reason}`;
    return new ShiplogError('not-ready', message, { extra: { waitingNodeIds } });
  }
}
