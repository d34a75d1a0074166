/**
 * One node, put together:
 *
 *   what it is          node-core: its role, whom it follows, and the generation that is open (open-generation)
 *   what changes that   recovery (a start), upstream-news (who is followed), role-changes (failover), data-replacement (a snapshot),
 *                       restored-primary (one backup on two machines)
 *   what clients ask    data-services: reads, writes, routing, watches, imports
 *   what nodes ask      the log's sender, snapshots, failover
 *   what it says        node-report: status, health, metrics
 *
 * Here is how it starts, what operators ask for, and how it stops.
 */
import { endInTurn } from '../base/async/end-in-turn.ts';
import { LIMITS } from '../base/limits.ts';
import { ShiplogError, assert } from '../base/errors.ts';
import type { Position } from '../protocol/position.ts';
import { BearerTransport } from '../env/network/bearer-transport.ts';
import { sleep } from '../env/time/clock.ts';
import { randomId } from '../env/random.ts';
import { type TransportRequest, type TransportResponse, bodyOf } from '../env/network/transport.ts';
import { Failover } from '../cluster/failover/failover.ts';
import { findClone } from '../cluster/failover/find-clone.ts';
import { judgePeer } from '../cluster/failover/judge-peer.ts';
import { VoteBook } from '../cluster/failover/vote-book.ts';
import type { PromoteEvent, PromoteOptions } from '../protocol/promotion-document.ts';
import { Promotion } from '../cluster/failover/promotion.ts';
import { LogOnce } from '../env/observe/log-once.ts';
import { type Member, MemberList } from '../cluster/membership/member-list.ts';
import { type RoleEvent, commitsWrites, isEnding } from '../cluster/role-machine.ts';
import { SnapshotService, takesRecentFile } from '../storage/snapshot/snapshot-service.ts';
import { DataDirectory } from '../storage/directory/data-directory.ts';
import { DataReplacement } from '../cluster/bootstrap/data-replacement.ts';
import { type DataServices, createDataServices } from '../data/data-services.ts';
import { dataHostOf } from './data-host.ts';
import { serveDigest } from '../cluster/replication/digest-route.ts';
import { DirectoryMonitor } from '../storage/directory/directory-monitor.ts';
import type { CarryOutWrite } from '../cluster/forwarding/forwarded-write.ts';
import type { AdminApi, NodeApi, PeerApi } from './node-api.ts';
import type { NodeRole } from '../protocol/status-document.ts';
import { LossMark } from '../storage/directory/loss-mark.ts';
import { NodeCore } from './node-core.ts';
import type { LiveNodeOptions, NodeOptions } from './node-options.ts';
import { NodeReport } from './node-report.ts';
import { Recovery } from './recovery.ts';
import { RestoredPrimary } from './restored-primary.ts';
import { RoleChanges } from '../cluster/failover/role-changes.ts';
import { StepReads } from '../cluster/step/step-reads.ts';
import { UpstreamEvents } from '../cluster/replication/upstream-events.ts';
import { WriteProbe } from '../storage/write-probe.ts';

/** After a restart, what speaks for a twin may only not have noticed yet that this node was away. */
const CLONE_RETRY_MS = 200;

export class Node implements NodeApi {
  readonly reads: NodeApi['reads'];
  readonly step: StepReads;
  readonly watches: NodeApi['watches'];
  readonly writes: NodeApi['writes'];
  readonly routing: NodeApi['routing'];
  readonly imports: NodeApi['imports'];
  readonly peers: PeerApi = this;
  readonly admin: AdminApi = this;
  readonly report: NodeReport;
  readonly #core: NodeCore;
  readonly #data: DataServices;
  readonly #snapshots: SnapshotService;
  readonly #replacement: DataReplacement;
  readonly #roleChanges: RoleChanges;
  readonly #recovery: Recovery;
  readonly #failover: Failover;
  readonly #restored: RestoredPrimary;
  readonly #news: UpstreamEvents;
  readonly #writeProbe: WriteProbe;
  readonly #directoryMonitor: DirectoryMonitor;
  /** Resolves, with the reason, when the node can't go on: the process has to end. */
  readonly failed: Promise<Error>;
  /** With what the node goes on once others can reach it. */
  #begin: RoleEvent | undefined;
  /** The one end of this node, however often it is stopped. */
  #ended: Promise<void> | undefined;

  private constructor(given: NodeOptions, directory: DataDirectory, members: MemberList, book: VoteBook) {
    const options = withPeerTokens(given);
    const { environment, logger, metrics } = options;
    // The parts stand on the core, which calls some of them: not before all are there.
    this.#core = new NodeCore({
      node: options,
      directory,
      members,
      book,
      listener: () => this.#news,
      onBootstrap: () => this.#replacement.begin(),
      snapshotTrouble: () => this.#replacement.trouble,
      askMembers: () => this.#failover.askBriefly(),
      // A snapshot that nobody reads goes before log that somebody needs: who has just taken one would have
      // to take the next.
      freeBytes: () => this.#snapshots.reclaimSpace(LIMITS.diskFreeBytesMin),
    });
    this.#snapshots = new SnapshotService({
      store: () => this.#core.engine?.store,
      logStartLsn: () => this.#core.engine?.wal.start.lsn ?? 0,
      untilApplied: (lsn) => this.#data.reads.untilApplied(lsn, LIMITS.requestWaitMsMax),
      disk: environment.disk,
      clock: environment.clock,
      directory: directory.snapshotDirectory,
      logger,
      metrics,
    });
    this.step = new StepReads(this.#core);
    // The snapshot service empties this directory at start, which also removes copies left by exports.
    this.#data = createDataServices(dataHostOf(this.#core, given.environment.transport), {
      disk: environment.disk,
      directory: directory.snapshotDirectory,
    });
    this.reads = this.#data.reads;
    this.watches = this.#data.watches;
    this.writes = this.#data.writes;
    this.routing = this.#data.routing;
    this.imports = this.#data.imports;
    this.#replacement = new DataReplacement(this.#core);
    this.#roleChanges = new RoleChanges(this.#core, this.#replacement);
    this.#recovery = new Recovery(this.#core, this.#roleChanges);
    this.#failover = new Failover(this.#roleChanges, book);
    this.#restored = new RestoredPrimary(this.#core, this.#failover);
    this.#news = new UpstreamEvents(this.#core, this.#failover);
    this.report = new NodeReport(this.#core, this.step, this.#replacement, this.#failover, this.#snapshots);
    this.#writeProbe = new WriteProbe({
      disk: environment.disk,
      clock: environment.clock,
      directory: directory.path,
    });
    this.#directoryMonitor = new DirectoryMonitor({
      clock: environment.clock,
      logger,
      directory,
      mark: new LossMark(environment.disk, directory.path),
      onGone: (error) => this.#core.fail(error),
    });
    this.failed = this.#core.failed.then((failure) => this.#directoryMonitor.reasonFor(failure));
  }

  // ——— start ———

  /**
   * Takes the data directory and recovers. What the node is shows when its port is open: see `takeUpRole`.
   * @throws ShiplogError for everything that keeps a node from starting; nothing is left open then.
   */
  static async start(options: NodeOptions): Promise<Node> {
    const { environment, logger, dataDirectory, isNewCluster, follow, peers } = options;
    // Before the directory is made: whoever puts the one that was there back finds its place free.
    const wouldFound = !isNewCluster && follow === undefined && peers.length === 0;
    if (wouldFound && !(await environment.disk.exists(dataDirectory))) {
      await new LossMark(environment.disk, dataDirectory).refuseEmptyPlace();
    }
    const directory = await DataDirectory.open({
      disk: environment.disk,
      logger,
      path: dataDirectory,
      newNodeId: () => randomId(environment.random),
    });
    let node: Node | undefined;
    try {
      node = new Node(
        options,
        directory,
        await MemberList.load(environment.disk, directory.path),
        await VoteBook.load(environment.disk, directory.path, directory.identity.nodeId),
      );
      await node.#snapshots.start();
      await node.#replacement.listSalvage();
      node.#begin = await node.#recovery.run();
      node.#directoryMonitor.start();
      return node;
    } catch (error) {
      // What led here is the error that matters, whatever closing says to it.
      if (node !== undefined) await node.#core.closeGeneration('this node could not start').catch(() => {});
      await directory.close();
      throw error;
    }
  }

  /**
   * The second half of a start, once other nodes can reach this one: a primary asks the members what
   * happened meanwhile before it takes writes; those that don't answer delay it by a moment.
   */
  async takeUpRole(): Promise<void> {
    const {
      directory,
      options: { environment },
    } = this.#core;
    const { fence } = directory.identity;
    if (this.#core.state !== 'starting' || this.#begin === undefined) return;
    if (this.#begin === 'recovered-without-data') this.#begin = await this.#recovery.beginWithoutData();
    else if (fence === null && (await this.#restored.yieldAtStart())) this.#begin = 'recovered-without-data';
    if (this.#core.state !== 'starting') return;
    if (fence !== null) this.#core.apply(fence.kind === 'diverged' ? 'history-diverged' : 'superseded');
    else if (this.#begin !== 'recovered-as-primary') this.#core.apply(this.#begin);
    else await this.#beginAsPrimary();
    if (isEnding(this.#core.state)) return;
    // Whose copy it was is settled, as far as anybody can tell.
    await this.#core.ifThereIsRoom('note that this data directory is in use', () =>
      directory.own(environment.clock.wallMs()),
    );
    this.#failover.start();
    this.#restored.start();
  }

  async #beginAsPrimary(): Promise<void> {
    const { environment, logger } = this.#core.options;
    const trouble = new LogOnce(logger, 'this node takes no writes yet: it would be a second primary');
    for (;;) {
      const answers = await this.#failover.peers.askOthers();
      if (this.#core.state !== 'starting') return;
      const own = this.#roleChanges.peerState();
      const clone = findClone(own, answers, (nodeId) => this.#roleChanges.isStreamingTo(nodeId));
      if (
        clone?.primary !== undefined &&
        (await this.#roleChanges.giveWay(clone.primary, clone.isFollowed))
      ) {
        return;
      }
      if (this.#core.state !== 'starting') return;
      for (const peer of answers) {
        // That a replica has more of its epoch than a copy of the primary is no wonder.
        const isRival =
          peer.nodeId !== own.nodeId && (clone === undefined || judgePeer(own, peer).kind !== 'ahead');
        if (isRival && this.#failover.judgeRival(peer)) return;
      }
      if (clone === undefined || clone.primary !== undefined) return this.#core.apply('recovered-as-primary');
      trouble.note(clone.reason);
      await sleep(environment.clock, CLONE_RETRY_MS);
    }
  }

  // ——— what clients ask for ———

  get nodeId(): string {
    return this.#core.nodeId;
  }

  get clusterId(): string | null {
    return this.#core.engine?.clusterId ?? null;
  }

  get nodeName(): string {
    return this.#core.options.name;
  }

  // ——— what other nodes ask for ———

  async serveLog(request: TransportRequest): Promise<TransportResponse> {
    const downstream = this.#core.generation?.downstream;
    if (downstream === undefined || this.#core.state === 'failed') throw this.#core.notReady();
    return downstream.sender.serve(request);
  }

  async serveSnapshot(request: TransportRequest, min?: Position): Promise<TransportResponse> {
    const { table } = this.#core.readableEngine();
    return this.#snapshots.serve(
      request,
      min?.lsn ?? (takesRecentFile(request) ? undefined : table.visible.lsn),
    );
  }

  serveWrites(request: TransportRequest, carryOut: CarryOutWrite): TransportResponse {
    return this.#data.routing.serveWrites(request, carryOut);
  }

  async servePeer(request: TransportRequest): Promise<TransportResponse> {
    const path = request.target.split('?')[0];
    if (path === '/peer/confirm' && request.method === 'POST') {
      const downstream = this.#core.generation?.downstream;
      if (downstream === undefined) throw this.#core.notReady();
      return downstream.confirmations.serve(request);
    }
    // Asked by those who would send writes there: nodes up to 0.5 don't know it.
    if (path === '/peer/writes' && request.method === 'GET') {
      return { status: 200, headers: {}, body: bodyOf() };
    }
    if (path === '/peer/digest' && request.method === 'GET') {
      return serveDigest(request, this.#core.readableEngine(), this.#core.options.environment.clock);
    }
    const answer = path === undefined ? undefined : await this.#failover.servePeer(path, request);
    if (answer !== undefined) return answer;
    throw new ShiplogError('no-such-route', `there is nothing at ${path}`);
  }

  // ——— what operators ask for ———

  /** Takes over what may change while the node runs. */
  reconfigure(live: LiveNodeOptions): void {
    this.#core.live = live;
  }

  async *promote(options: PromoteOptions): AsyncGenerator<PromoteEvent> {
    const events: PromoteEvent[] = [];
    let wake = (): void => {};
    let isOver = false;
    const running = new Promotion(this.#roleChanges, this.#failover, options, (event) => {
      events.push(event);
      wake();
    }).run();
    void running.then(() => {
      isOver = true;
      wake();
    });
    for (;;) {
      const event = events.shift();
      if (event !== undefined) yield event;
      else if (isOver) return;
      else {
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      }
    }
  }

  async forget(nodeIdOrName: string): Promise<void> {
    const { state, members, generation } = this.#core;
    if (state !== 'primary') throw new ShiplogError('not-primary', 'only the primary can forget a node');
    const isMeant = ({ nodeId, name }: Member): boolean =>
      nodeId !== this.nodeId && (nodeId === nodeIdOrName || name === nodeIdOrName);
    // Who asked for the log and confirmed nothing is no member, and is among the followers all the same.
    const meant = [...members.all, ...(generation?.downstream?.followers.all ?? [])].filter(isMeant);
    // One that was emptied has the name of what it was.
    const node = meant.find(({ nodeId }) => !this.#roleChanges.isStreamingTo(nodeId)) ?? meant[0];
    if (node === undefined) {
      throw new ShiplogError('not-found', `no other member or follower is called ${nodeIdOrName}`);
    }
    if (this.#roleChanges.isStreamingTo(node.nodeId)) {
      throw new ShiplogError('bad-request', `${node.name} follows this node at this moment: stop it first`);
    }
    await this.#roleChanges.dropMember(node.nodeId);
  }

  async rejoin(): Promise<void> {
    const { state, engine } = this.#core;
    if (state === 'following' && engine?.tableHealth.finding?.isSound === false) {
      const change = { kind: 'other', activity: 'replacing its table' } as const;
      return this.#failover.exclusivelySoon(change, () => this.#replacement.replaceTable());
    }
    if (state !== 'diverged' || engine === undefined) {
      throw new ShiplogError('bad-request', `this node is ${state}: it needs no rejoin`);
    }
    this.#core.isRejoinAllowed = true;
    this.#core.apply('rejoin-allowed');
    this.#failover.wake();
  }

  // ——— what it says ———

  get role(): NodeRole {
    return this.report.role;
  }

  /**
   * Resolves once this node has shown that it can do its part, for a watchdog that restarts it otherwise. One
   * that keeps a log has to get a write to its disk. One that is fenced, diverged or without data takes none,
   * and a restart would only take it back to where it is: that it runs is all it has to show.
   */
  async proveAlive(): Promise<void> {
    const { state, engine } = this.#core;
    const isKeepingLog = commitsWrites(state) || state === 'following';
    if (engine !== undefined && isKeepingLog) await this.#writeProbe.run(engine.committer);
  }

  // ——— stop ———

  /** First half of a clean stop: no new writes, streams end with an end frame. What is in flight goes on. */
  beginStop(): void {
    if (this.#core.state !== 'stopping') this.#core.apply('stop-requested');
    this.#core.generation?.downstream?.close('the node is stopping');
    // Writes elsewhere need not wait until all requests are answered here.
    void this.#core.upstream.leaveStep();
  }

  /** Second half: finish, sync, close. Call it when no request is being answered any more. */
  stop(): Promise<void> {
    assert(this.#core.state === 'stopping' || this.#core.state === 'failed', 'beginStop comes first');
    this.#ended ??= this.#end();
    return this.#ended;
  }

  async #end(): Promise<void> {
    this.#directoryMonitor.stop();
    await endInTurn([
      // A commit that waits for room which may never come must not hold up the end.
      () => this.#core.engine?.beginClose(),
      () => this.#restored.stop(),
      () => this.#failover.stop(),
      () => this.#replacement.stop(),
      () => this.#core.upstream.stop(),
      () => this.#data.routing.close(),
      // First the log: whoever stops a node may not have the patience for a large snapshot that is being
      // made.
      () => this.#core.closeGeneration('the node is stopping'),
      () => this.#snapshots.close(),
      () => this.#writeProbe.close(),
      () => this.#core.noteClosed(),
      // A promotion that was under way may be giving itself up. With the lock, all of the directory is given
      // up.
      () => this.#core.book.close(),
      () => this.#core.members.close(),
      () => this.#core.directory.close(),
    ]);
  }
}

/** All that a node asks of others goes through this one transport. */
function withPeerTokens(options: NodeOptions): NodeOptions {
  const { environment, peerTokens } = options;
  if (peerTokens === undefined) return options;
  return {
    ...options,
    environment: { ...environment, transport: new BearerTransport(environment.transport, peerTokens) },
  };
}
