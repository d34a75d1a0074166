/**
 * Assembles a node, starts it, routes the requests of peers and operators to its parts, and stops it.
 *
 *   assemble-cluster   creates the role, the upstream, the open generation and failover
 *   data-host          connects those parts to the services that clients use
 *   recovery           opens the data directory and determines the first role
 *   restored-primary   resolves the case of one backup restored on two machines
 *   node-report        produces status, health and metrics
 */
import { EventEmitter, on } from 'node:events';
import { endInTurn } from '../base/async/end-in-turn.ts';
import { ShiplogError, assert } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { findClone } from '../cluster/failover/find-clone.ts';
import { judgePeer } from '../cluster/failover/judge-peer.ts';
import { Promotion } from '../cluster/failover/promotion.ts';
import { VoteBook } from '../cluster/failover/vote-book.ts';
import type { ExecuteWrite } from '../cluster/forwarding/forwarded-write.ts';
import { type Member, MemberList } from '../cluster/membership/member-list.ts';
import { serveDigest } from '../cluster/replication/digest-route.ts';
import { type RoleEvent, type RoleState, commitsWrites, isEnding } from '../cluster/role-machine.ts';
import type { StepReads } from '../cluster/step/step-reads.ts';
import { type DataServices, createDataServices } from '../data/data-services.ts';
import { BearerTransport } from '../env/network/bearer-transport.ts';
import { type TransportRequest, type TransportResponse, bodyOf } from '../env/network/transport.ts';
import { LogOnce } from '../env/observe/log-once.ts';
import { randomId } from '../env/random.ts';
import { sleep } from '../env/time/clock.ts';
import type { Position } from '../protocol/position.ts';
import type { PromoteEvent, PromoteOptions } from '../protocol/promotion-document.ts';
import type { NodeRole } from '../protocol/status-document.ts';
import { DataDirectory } from '../storage/directory/data-directory.ts';
import { DirectoryMonitor } from '../storage/directory/directory-monitor.ts';
import { LossMark } from '../storage/directory/loss-mark.ts';
import { SnapshotService, takesRecentFile } from '../storage/snapshot/snapshot-service.ts';
import { WriteProbe } from '../storage/write-probe.ts';
import { type ClusterParts, assembleCluster } from './assemble-cluster.ts';
import { dataHostOf } from './data-host.ts';
import type { AdminApi, NodeApi, PeerApi } from './node-api.ts';
import type { LiveNodeOptions, NodeOptions } from './node-options.ts';
import { NodeReport } from './node-report.ts';
import { Recovery } from './recovery.ts';
import { RestoredPrimary } from './restored-primary.ts';

/**
 * A starting primary repeats its check for a clone at this interval, because replicas may still report its
 * previous process as their primary.
 */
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
  readonly #options: NodeOptions;
  readonly #directory: DataDirectory;
  readonly #members: MemberList;
  readonly #book: VoteBook;
  readonly #cluster: ClusterParts;
  readonly #data: DataServices;
  readonly #snapshots: SnapshotService;
  readonly #recovery: Recovery;
  readonly #restored: RestoredPrimary;
  readonly #writeProbe: WriteProbe;
  readonly #directoryMonitor: DirectoryMonitor;
  /** Resolves with the cause when the node has failed and the process must exit. */
  readonly failed: Promise<Error>;
  #live: LiveNodeOptions;
  /** Recovery chooses this event, and `takeUpRole` applies it once the port is open. */
  #firstEvent: RoleEvent | undefined;
  /** All calls of `stop` share this promise, so the node shuts down only once. */
  #stopped: Promise<void> | undefined;

  private constructor(given: NodeOptions, directory: DataDirectory, members: MemberList, book: VoteBook) {
    const options = withPeerTokens(given);
    const { environment, logger, metrics } = options;
    const live = (): LiveNodeOptions => this.#live;
    this.#options = options;
    this.#directory = directory;
    this.#members = members;
    this.#book = book;
    this.#live = options.live;
    this.#cluster = assembleCluster({
      node: options,
      directory,
      members,
      book,
      live,
      // Idle snapshots are deleted before log that a replica needs. Without that log, a replica that has just
      // installed a snapshot would have to fetch another one.
      freeBytes: () => this.#snapshots.reclaimSpace(LIMITS.diskFreeBytesMin),
    });
    const { role, generation, upstream, upstreamAddress, readGate, step, acknowledgements } = this.#cluster;
    const { replacement, idChange, facts, fencing, epochs, failover, fullDisk } = this.#cluster;
    this.#snapshots = new SnapshotService({
      store: () => generation.engine?.store,
      logStartLsn: () => generation.engine?.wal.start.lsn ?? 0,
      untilApplied: (lsn) => this.#data.reads.untilApplied(lsn, LIMITS.requestWaitMsMax),
      disk: environment.disk,
      clock: environment.clock,
      directory: directory.snapshotDirectory,
      logger,
      metrics,
    });
    this.step = step;
    const host = dataHostOf({
      node: options,
      clientTransport: given.environment.transport,
      live,
      directory,
      members,
      role,
      generation,
      upstream,
      upstreamAddress,
      readGate,
      step,
      acknowledgements,
    });
    // The snapshot service empties this directory at start, which also removes copies left by exports.
    this.#data = createDataServices(host, {
      disk: environment.disk,
      directory: directory.snapshotDirectory,
    });
    this.reads = this.#data.reads;
    this.watches = this.#data.watches;
    this.writes = this.#data.writes;
    this.routing = this.#data.routing;
    this.imports = this.#data.imports;
    this.#recovery = new Recovery({
      node: options,
      directory,
      members,
      book,
      role,
      generation,
      upstreamAddress,
      fencing,
      epochs,
      idChange,
      fullDisk,
      formerUrl: facts.formerUrl,
    });
    this.#restored = new RestoredPrimary({
      node: options,
      directory,
      members,
      role,
      generation,
      upstreamAddress,
      idChange,
      failover,
    });
    this.report = new NodeReport({
      node: options,
      live,
      directory,
      members,
      book,
      role,
      generation,
      upstream,
      upstreamAddress,
      readGate,
      step,
      replacement,
      failover,
      snapshots: this.#snapshots,
    });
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
      onGone: (error) => role.fail(error),
    });
    this.failed = role.failed.then((failure) => this.#directoryMonitor.reasonFor(failure));
  }

  get #state(): RoleState {
    return this.#cluster.role.state;
  }

  // ——— start ———

  /**
   * Locks the data directory and recovers its data. Call `takeUpRole` next, once the port is open.
   * @throws ShiplogError if the node can't start; no file is left open then.
   */
  static async start(options: NodeOptions): Promise<Node> {
    const { environment, logger, dataDirectory, isNewCluster, follow, peers } = options;
    // This check comes before the directory is created, so that an operator can move the lost one back.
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
      await node.#cluster.replacement.listSalvage();
      node.#firstEvent = await node.#recovery.run();
      node.#directoryMonitor.start();
      return node;
    } catch (error) {
      // An error from closing is ignored, so that it does not hide the error that stopped the start.
      if (node !== undefined) {
        await node.#cluster.generation.close('this node could not start').catch(() => {});
      }
      await directory.close();
      throw error;
    }
  }

  /**
   * Completes the start, once other nodes can reach this one. Before a primary accepts writes, it asks the
   * members whether it has been replaced. Members that do not answer delay this briefly.
   */
  async takeUpRole(): Promise<void> {
    const { role, failover, fullDisk } = this.#cluster;
    const directory = this.#directory;
    const { fence } = directory.identity;
    if (this.#state !== 'starting' || this.#firstEvent === undefined) return;
    if (this.#firstEvent === 'recovered-without-data') {
      this.#firstEvent = await this.#recovery.beginWithoutData();
    } else if (fence === null && (await this.#restored.yieldAtStart())) {
      this.#firstEvent = 'recovered-without-data';
    }
    if (this.#state !== 'starting') return;
    if (fence !== null) {
      role.apply(fence.kind === 'diverged' ? 'history-diverged' : 'superseded');
    } else if (this.#firstEvent !== 'recovered-as-primary') role.apply(this.#firstEvent);
    else await this.#beginAsPrimary();
    if (isEnding(this.#state)) return;
    // The search for the original node has finished, so a copied directory now becomes this node's own.
    await fullDisk.trySave('note that this data directory is in use', () =>
      directory.own(this.#options.environment.clock.wallMs()),
    );
    failover.start();
    this.#restored.start();
  }

  async #beginAsPrimary(): Promise<void> {
    const { role, facts, following, failover } = this.#cluster;
    const { environment, logger } = this.#options;
    const cloneWarning = new LogOnce(logger, 'this node takes no writes yet: it would be a second primary');
    for (;;) {
      const answers = await failover.peers.askOthers();
      if (this.#state !== 'starting') return;
      const own = facts.peerState();
      const clone = findClone(own, answers, (nodeId) => facts.isStreamingTo(nodeId));
      if (clone?.primary !== undefined && (await following.yieldToClone(clone.primary, clone.isFollowed))) {
        return;
      }
      if (this.#state !== 'starting') return;
      for (const peer of answers) {
        // A copy of the primary is expected to lag behind the original's replicas, so they are not rivals.
        const isRival =
          peer.nodeId !== own.nodeId && (clone === undefined || judgePeer(own, peer).kind !== 'ahead');
        if (isRival && failover.judgeRival(peer)) return;
      }
      if (clone === undefined || clone.primary !== undefined) return role.apply('recovered-as-primary');
      cloneWarning.note(clone.reason);
      await sleep(environment.clock, CLONE_RETRY_MS);
    }
  }

  // ——— identity ———

  get nodeId(): string {
    return this.#directory.identity.nodeId;
  }

  get clusterId(): string | null {
    return this.#cluster.generation.engine?.clusterId ?? null;
  }

  get nodeName(): string {
    return this.#options.name;
  }

  // ——— requests from peers ———

  async serveLog(request: TransportRequest): Promise<TransportResponse> {
    const { downstream } = this.#cluster.generation;
    if (downstream === undefined || this.#state === 'failed') throw this.#cluster.readGate.notReady();
    return downstream.sender.serve(request);
  }

  async serveSnapshot(request: TransportRequest, min?: Position): Promise<TransportResponse> {
    const { table } = this.#cluster.readGate.readableEngine();
    return this.#snapshots.serve(
      request,
      min?.lsn ?? (takesRecentFile(request) ? undefined : table.visible.lsn),
    );
  }

  serveWrites(request: TransportRequest, execute: ExecuteWrite): TransportResponse {
    return this.#data.routing.serveWrites(request, execute);
  }

  async servePeer(request: TransportRequest): Promise<TransportResponse> {
    const path = request.target.split('?')[0];
    if (path === '/peer/confirm' && request.method === 'POST') {
      const { downstream } = this.#cluster.generation;
      if (downstream === undefined) throw this.#cluster.readGate.notReady();
      return downstream.confirmations.serve(request);
    }
    // A replica that has forwarded writes to this node uses this route to check that the node is still alive.
    if (path === '/peer/writes' && request.method === 'GET') {
      return { status: 200, headers: {}, body: bodyOf() };
    }
    if (path === '/peer/digest' && request.method === 'GET') {
      return serveDigest(request, this.#cluster.readGate.readableEngine(), this.#options.environment.clock);
    }
    const answer = path === undefined ? undefined : await this.#cluster.failover.servePeer(path, request);
    if (answer !== undefined) return answer;
    throw new ShiplogError('no-such-route', `there is nothing at ${path}`);
  }

  // ——— requests from operators ———

  /** Applies the options that may change while the node runs. */
  reconfigure(live: LiveNodeOptions): void {
    this.#live = live;
  }

  async *promote(options: PromoteOptions): AsyncGenerator<PromoteEvent> {
    const { environment, logger } = this.#options;
    const { facts, following, epochs, failover } = this.#cluster;
    const progress = new EventEmitter();
    // `on` buffers the events, so the promotion runs to its end even if the caller reads slowly or leaves.
    const events = on(progress, 'event', { close: ['end'] });
    const parts = { environment, logger, facts, following, epochs, failover };
    const promotion = new Promotion(parts, options, (event) => progress.emit('event', event));
    void promotion.run().then(() => progress.emit('end'));
    for await (const [event] of events) yield event as PromoteEvent;
  }

  async forget(nodeIdOrName: string): Promise<void> {
    const { generation, facts, dropMember } = this.#cluster;
    if (this.#state !== 'primary') {
      throw new ShiplogError('not-primary', 'only the primary can forget a node');
    }
    const isMatch = ({ nodeId, name }: Member): boolean =>
      nodeId !== this.nodeId && (nodeId === nodeIdOrName || name === nodeIdOrName);
    // A follower that has never confirmed anything is not a member, but can be forgotten too.
    const matches = [...this.#members.all, ...(generation.downstream?.followers.all ?? [])].filter(isMatch);
    // A wiped node keeps its name, so prefer the entry that is not streaming.
    const node = matches.find(({ nodeId }) => !facts.isStreamingTo(nodeId)) ?? matches[0];
    if (node === undefined) {
      throw new ShiplogError('not-found', `no other member or follower is called ${nodeIdOrName}`);
    }
    if (facts.isStreamingTo(node.nodeId)) {
      throw new ShiplogError('bad-request', `${node.name} follows this node at this moment: stop it first`);
    }
    await dropMember(node.nodeId);
  }

  async rejoin(): Promise<void> {
    const { role, generation, fencing, failover, replacement } = this.#cluster;
    const { state } = role;
    const { engine } = generation;
    if (state === 'following' && engine?.tableHealth.finding?.isSound === false) {
      const change = { kind: 'other', activity: 'replacing its table' } as const;
      return failover.exclusivelySoon(change, () => replacement.replaceTable());
    }
    if (state !== 'diverged' || engine === undefined) {
      throw new ShiplogError('bad-request', `this node is ${state}: it needs no rejoin`);
    }
    fencing.setRejoinAllowed(true);
    role.apply('rejoin-allowed');
    failover.wake();
  }

  // ——— status ———

  get role(): NodeRole {
    return this.report.role;
  }

  /**
   * Resolves once this node has proved to a watchdog that it works. A node that appends to its log must
   * complete a disk write. A node that is fenced, diverged or without data only has to be running: it writes
   * nothing, and a restart would not change its state.
   */
  async proveAlive(): Promise<void> {
    const state = this.#state;
    const { engine } = this.#cluster.generation;
    const isKeepingLog = commitsWrites(state) || state === 'following';
    if (engine !== undefined && isKeepingLog) await this.#writeProbe.run(engine.committer);
  }

  // ——— stop ———

  /** Begins a clean stop: refuses new writes and ends the replication streams. Running requests continue. */
  beginStop(): void {
    if (this.#state !== 'stopping') this.#cluster.role.apply('stop-requested');
    this.#cluster.generation.downstream?.close('the node is stopping');
    // Leaving step now keeps writes on the primary from waiting for this node while it drains its requests.
    void this.#cluster.upstream.leaveStep();
  }

  /** Completes the stop: finishes the writes, syncs and closes the files. Call it after the last response. */
  stop(): Promise<void> {
    assert(this.#state === 'stopping' || this.#state === 'failed', 'beginStop comes first');
    this.#stopped ??= this.#shutDown();
    return this.#stopped;
  }

  async #shutDown(): Promise<void> {
    this.#directoryMonitor.stop();
    await endInTurn([
      // A commit that is waiting for disk space must not block the stop.
      () => this.#cluster.generation.engine?.beginClose(),
      () => this.#restored.stop(),
      () => this.#cluster.failover.stop(),
      () => this.#cluster.replacement.stop(),
      () => this.#cluster.upstream.stop(),
      () => this.#data.routing.close(),
      // The log closes before the snapshots, because the process may be killed while a large one is written.
      () => this.#cluster.generation.close('the node is stopping'),
      () => this.#snapshots.close(),
      () => this.#writeProbe.close(),
      () => this.#cluster.generation.saveCleanStop(),
      // An aborted promotion may still be writing these files, so they close before the directory is
      // unlocked.
      () => this.#book.close(),
      () => this.#members.close(),
      () => this.#directory.close(),
    ]);
  }
}

/** Wraps the transport so that every request of this node to a peer carries its access token. */
function withPeerTokens(options: NodeOptions): NodeOptions {
  const { environment, peerTokens } = options;
  if (peerTokens === undefined) return options;
  return {
    ...options,
    environment: { ...environment, transport: new BearerTransport(environment.transport, peerTokens) },
  };
}
