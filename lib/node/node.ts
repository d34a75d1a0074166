/**
 * Assembles a node, starts it and stops it.
 *
 *   assemble-cluster   creates the components for the node's role, replication, storage and failover
 *   peer-service       serves the requests of other nodes
 *   admin-service      executes an operator's commands
 *   startup/           opens the data directory and determines the first role
 *   extension          lets a feature add to the node
 *   checks/            try the disk, and judge the node's state
 *   node-report        produces status, health and metrics
 */
import { closeInOrder } from '../base/async/close-in-order.ts';
import { assert } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { lookForRivals } from '../cluster/promotion/primary-start.ts';
import { VoteBook } from '../cluster/votes/vote-book.ts';
import { MemberList } from '../cluster/membership/member-list.ts';
import { FailoverFile } from '../cluster/record/failover-file.ts';
import { type RoleEvent, type RoleState, isEnding } from '../cluster/role-machine.ts';
import type { LeasedReads } from '../cluster/read-leases/leased-reads.ts';
import { type DataServices, createDataServices } from '../services/data-services.ts';
import { BearerTransport } from '../env/network/bearer-transport.ts';
import { LogOnce } from '../env/observe/log-once.ts';
import { randomId } from '../env/random.ts';
import { sleep } from '../env/time/clock.ts';
import type { NodeRole } from '../protocol/status-document.ts';
import { DataDirectory } from '../storage/directory/data-directory.ts';
import { DirectoryMonitor } from '../storage/directory/directory-monitor.ts';
import { LossMark } from '../storage/directory/loss-mark.ts';
import { SnapshotService } from '../storage/snapshot/snapshot-service.ts';
import { WriteProbe } from '../storage/write-probe.ts';
import { AdminService } from './admin-service.ts';
import { type ClusterComponents, assembleCluster } from './assemble-cluster.ts';
import { DiskChecks } from './checks/disk-checks.ts';
import { StateChecks } from './checks/state-checks.ts';
import type { NodeExtension } from './extension.ts';
import type { NodeApi } from './node-api.ts';
import type { NodeOptions } from './node-options.ts';
import type { LiveNodeOptions } from './live-options.ts';
import { NodeReport } from './node-report.ts';
import { PeerService } from './peer-service.ts';
import { Recovery } from './startup/recovery.ts';
import { RestoredPrimary } from './startup/restored-primary.ts';
import { clockCheck } from './checks/clock-check.ts';

/**
 * The pause between checks for a clone, which is another process with this node's id.
 *
 * A starting primary takes no writes while it suspects a clone. It checks repeatedly because the alarm may be
 * false: just after a restart, replicas still report this node's previous process as their primary.
 */
const CLONE_RETRY_MS = 200;

export class Node implements NodeApi {
  readonly reads: DataServices['reads'];
  readonly fills: DataServices['fills'];
  readonly current: DataServices['current'];
  readonly step: LeasedReads;
  readonly watches: DataServices['watches'];
  readonly writes: DataServices['writes'];
  readonly routing: DataServices['routing'];
  readonly imports: DataServices['imports'];
  readonly past: DataServices['past'];
  readonly extension: NodeExtension | undefined;
  readonly peers: PeerService;
  readonly admin: AdminService;
  readonly report: NodeReport;
  readonly #failoverFile: FailoverFile | undefined;
  readonly #cluster: ClusterComponents;
  readonly #data: DataServices;
  readonly #snapshots: SnapshotService;
  readonly #recovery: Recovery;
  readonly #restored: RestoredPrimary;
  readonly #writeProbe: WriteProbe;
  readonly #directoryMonitor: DirectoryMonitor;
  /** Resolves with the cause when the node has failed and the process must exit. */
  readonly failed: Promise<Error>;
  #live: LiveNodeOptions;
  /**
   * The event that gives the node its first role. Recovery chooses it, and `takeUpRole` applies it once the
   * port is open.
   */
  #firstEvent: RoleEvent | undefined;
  /** All calls of `stop` share this promise, so the node shuts down only once. */
  #stopped: Promise<void> | undefined;

  private constructor(
    given: NodeOptions,
    directory: DataDirectory,
    members: MemberList,
    book: VoteBook,
    failoverFile: FailoverFile | undefined,
  ) {
    const options = withPeerTokens(given);
    const { environment, logger, metrics } = options;
    const live = (): LiveNodeOptions => this.#live;
    this.#failoverFile = failoverFile;
    this.#live = options.live;
    this.#writeProbe = new WriteProbe({
      disk: environment.disk,
      clock: environment.clock,
      directory: directory.path,
    });
    this.#cluster = assembleCluster({
      node: options,
      directory,
      members,
      book,
      failoverFile,
      writeProbe: this.#writeProbe,
      live,
      // When disk space is low, delete unused snapshots first, so that less of the log has to be deleted. A
      // replica that has just installed a snapshot needs the log records that are newer than the snapshot.
      // Without those records, the replica would have to start over.
      freeBytes: () => this.#snapshots.reclaimSpace(LIMITS.diskFreeBytesMin),
      extendWritePath: (path) => this.extension?.extendWritePath(path),
      sampleChecks: () => {
        stateChecks.sample();
        diskChecks?.sample();
      },
    });
    const cluster = this.#cluster;
    const { role, generation, step, policy } = cluster;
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
    const shared = { ...cluster, clientTransport: given.environment.transport };
    // Exports keep their temporary copies in the snapshot directory. It is emptied at each start, so leftover
    // copies are removed.
    this.#data = createDataServices(
      shared,
      { disk: environment.disk, directory: directory.snapshotDirectory },
      (key, value) => generation.current?.extension?.importedFormOf(key, value),
    );
    this.reads = this.#data.reads;
    this.fills = this.#data.fills;
    this.current = this.#data.current;
    this.watches = this.#data.watches;
    this.writes = this.#data.writes;
    this.routing = this.#data.routing;
    this.imports = this.#data.imports;
    this.past = this.#data.past;
    this.extension = options.createExtension?.({ ...shared, ...this.#data, metrics });
    this.peers = new PeerService({
      ...cluster,
      ...this.#data,
      snapshots: this.#snapshots,
    });
    this.admin = new AdminService(cluster);
    this.#recovery = new Recovery(cluster);
    this.#restored = new RestoredPrimary(cluster);
    const stateChecks = new StateChecks(cluster);
    const diskChecks =
      options.triesDisk === true
        ? new DiskChecks({
            environment,
            path: directory.path,
            generation,
            writeProbe: this.#writeProbe,
            fault: () => policy.facts?.fault,
          })
        : undefined;
    this.report = new NodeReport({
      ...cluster,
      recovery: this.#recovery,
      snapshots: this.#snapshots,
      extension: this.extension,
      checkSources: () => [
        // The status lists the checks in this order.
        clockCheck(cluster.time),
        generation.current,
        stateChecks,
        diskChecks,
        policy,
        ...(options.checkSources ?? []),
      ],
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
    const { environment, logger, dataDirectory, isNewCluster, follow, peers, arbiter } = options;
    // Do not create a new cluster if this node's data directory vanished during an earlier run. A marker file
    // (`LossMark`) records such a loss. Check the marker before creating the directory, because a new
    // directory would be in the way if an operator wants to move the old directory back.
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
        arbiter && (await FailoverFile.load(environment.disk, directory, arbiter.url)),
      );
      await node.#snapshots.start();
      await node.#cluster.salvage.list();
      node.#firstEvent = await node.#recovery.run();
      node.#cluster.policy.resumeTerm();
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
   * Completes the start. Call it after this node has become reachable for other nodes.
   *
   * Before a primary accepts writes, it asks the other members whether it has been replaced. The primary
   * waits only briefly for their answers. With an arbiter, it may then remain in the state `proving`.
   */
  async takeUpRole(): Promise<void> {
    const { clock, directory, control, fullDisk } = this.#cluster;
    // News of another primary can fence a node at any step of its start. It needs the control loop all the more.
    if (this.#state === 'starting') await this.#takeFirstRole();
    if (isEnding(this.#state)) return;
    // If the data directory was copied from another node, record that it now belongs to this node. Recording
    // the new owner erases the evidence of the copy. So the code above must first have checked whether the
    // original node is still running.
    await fullDisk.trySave('note that this data directory is in use', () => directory.own(clock.wallMs()));
    control.start();
    this.#restored.start();
  }

  async #takeFirstRole(): Promise<void> {
    const { role, directory } = this.#cluster;
    const { fence } = directory.identity;
    let event = this.#firstEvent!;
    if (event === 'recovered-without-data') event = await this.#recovery.beginWithoutData();
    else if (fence === null && (await this.#restored.yieldAtStart())) event = 'recovered-without-data';
    if (this.#state !== 'starting') return;
    if (fence !== null) role.apply(fence.kind === 'diverged' ? 'history-diverged' : 'superseded');
    else if (event !== 'recovered-as-primary') role.apply(event);
    else await this.#beginAsPrimary();
  }

  async #beginAsPrimary(): Promise<void> {
    const { clock, logger } = this.#cluster;
    const cloneWarning = new LogOnce(logger, 'this node takes no writes yet: it would be a second primary');
    for (;;) {
      const peers = await lookForRivals(this.#cluster, cloneWarning);
      if (this.#state !== 'starting') return;
      if (peers !== undefined) return this.#cluster.policy.resumeAsPrimary(peers);
      await sleep(clock, CLONE_RETRY_MS);
    }
  }

  // ——— identity and options ———

  get nodeId(): string {
    return this.#cluster.directory.identity.nodeId;
  }

  get clusterId(): string | null {
    return this.#cluster.generation.engine?.clusterId ?? null;
  }

  get nodeName(): string {
    return this.#cluster.node.name;
  }

  /** Applies the options that may change while the node runs. */
  reconfigure(live: LiveNodeOptions): void {
    this.#live = live;
    this.#cluster.generation.current?.reconfigure(live);
  }

  // ——— status ———

  get role(): NodeRole {
    return this.report.role;
  }

  /**
   * Resolves when this node has shown that it still works. If the promise does not resolve, the systemd
   * watchdog restarts the node.
   *
   * The proof is a disk write. A fenced node owes it too, since a primary is fenced soon after its disk hangs.
   * A node that fetches a snapshot or rewinds needs none, because a restart would make it begin again.
   */
  async proveAlive(): Promise<void> {
    const { engine } = this.#cluster.generation;
    if (engine !== undefined && this.#state !== 'bootstrapping') await this.#writeProbe.run(engine.committer);
  }

  // ——— stop ———

  /**
   * Begins a clean stop: refuses new writes and ends the replication streams. Requests that have already
   * started continue.
   */
  beginStop(): void {
    if (this.#state !== 'stopping') this.#cluster.role.apply('stop-requested');
    this.#cluster.generation.downstream?.close('the node is stopping');
    // Tell the primary to stop waiting for this replica. A write with `ack=step` waits until the replicas
    // have applied it, so such writes would stall during this replica's shutdown.
    void this.#cluster.upstream.leaveStep();
  }

  /**
   * Completes the stop. It finishes the pending writes, and then syncs and closes the files. Call it after
   * the last response has been sent.
   */
  stop(): Promise<void> {
    assert(this.#state === 'stopping' || this.#state === 'failed', 'beginStop comes first');
    this.#stopped ??= this.#shutDown();
    return this.#stopped;
  }

  async #shutDown(): Promise<void> {
    this.#recovery.stop();
    this.#directoryMonitor.stop();
    await closeInOrder([
      // First abort any commit that is waiting for disk space, so that it cannot block the stop.
      () => this.#cluster.generation.engine?.beginClose(),
      () => this.#restored.stop(),
      () => this.#cluster.control.stop(),
      () => this.#cluster.replacement.stop(),
      () => this.#cluster.upstream.stop(),
      () => this.#data.routing.close(),
      () => this.extension?.close(),
      // Close the log before the snapshots. Closing the snapshots can be slow, and the process may be killed
      // before it is done.
      () => this.#cluster.generation.close('the node is stopping'),
      () => this.#snapshots.close(),
      () => this.#writeProbe.close(),
      () => this.#cluster.generation.saveCleanStop(),
      // Close the vote file and the member file before unlocking the directory. An aborted promotion may
      // still be writing to them.
      () => this.#cluster.book.close(),
      () => this.#failoverFile?.close(),
      () => this.#cluster.members.close(),
      () => this.#cluster.directory.close(),
    ]);
  }
}

/** Wraps the transport so that this node sends an access token with every request to a peer. */
function withPeerTokens(options: NodeOptions): NodeOptions {
  const { environment, peerTokens } = options;
  if (peerTokens === undefined) return options;
  return {
    ...options,
    environment: { ...environment, transport: new BearerTransport(environment.transport, peerTokens) },
  };
}
