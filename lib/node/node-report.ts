/** What a node says of itself: to people, to load balancers, to Prometheus. */
import type { TableFinding } from '../protocol/digest-point.ts';
import { EpochHistory } from '../protocol/epoch-history.ts';
import { messageOf } from '../base/errors.ts';
import { POSITION_ZERO, epochTagOf, formatPosition } from '../protocol/position.ts';
import { keepsStep } from '../write/acknowledgements.ts';
import { sleep } from '../env/time/clock.ts';
import type { Failover } from '../cluster/failover/failover.ts';
import type { FollowerGauges, NodeGauges } from '../env/observe/metrics.ts';
import type { Member } from '../cluster/membership/member-list.ts';
import { commitsWrites, isEnding, servesReads } from '../cluster/role-machine.ts';
import type { SnapshotService } from '../storage/snapshot/snapshot-service.ts';
import type { DataReplacement } from '../cluster/bootstrap/data-replacement.ts';
import { KeyCensus } from '../data/keys/key-census.ts';
import type {
  DiskStatus,
  FollowerStatus,
  NodeRole,
  NodeStatus,
  TableStatus,
  UpstreamStatus,
} from '../protocol/status-document.ts';
import type { Verdict } from './node-api.ts';
import type { NodeCore } from './node-core.ts';
import type { StepReads } from '../cluster/step/step-reads.ts';

const DISK_WAIT_MS = 200;

export class NodeReport {
  readonly #core: NodeCore;
  readonly #step: StepReads;
  readonly #replacement: DataReplacement;
  readonly #failover: Failover;
  readonly #snapshots: SnapshotService;
  readonly #startedMs: number;
  readonly #census: KeyCensus;
  /** As the disk said when it was asked last. */
  #freeBytes: number | null = null;

  constructor(
    core: NodeCore,
    step: StepReads,
    replacement: DataReplacement,
    failover: Failover,
    snapshots: SnapshotService,
  ) {
    this.#core = core;
    this.#step = step;
    this.#replacement = replacement;
    this.#failover = failover;
    this.#snapshots = snapshots;
    this.#startedMs = core.options.environment.clock.monotonicMs();
    this.#census = new KeyCensus(core.options.environment.clock);
    core.options.metrics.readGaugesFrom(() => this.#gauges());
  }

  /** What others may take this node for. The role in the data directory outlives the power that it gave. */
  get role(): NodeRole {
    return commitsWrites(this.#core.state) ? 'primary' : 'replica';
  }

  // ——— may it be asked? ———

  health(): Verdict {
    const { state, failure, engine } = this.#core;
    if (failure !== undefined) return { ok: false, reason: failure.message };
    if (engine === undefined || !servesReads(state)) {
      return { ok: false, reason: this.#core.notReady().message };
    }
    if (state === 'stopping') return { ok: false, reason: 'this node is stopping' };
    return { ok: true, reason: state };
  }

  readiness(lagMsMax = this.#core.live.readyLagMs): Verdict {
    const health = this.health();
    if (!health.ok || this.role === 'primary') return health;
    const { lagMs } = this.#core.upstream;
    if (lagMs === null) return { ok: false, reason: 'this replica has not heard of the primary yet' };
    if (lagMs > lagMsMax) {
      return { ok: false, reason: `this replica is ${lagMs} ms behind, allowed are ${lagMsMax} ms` };
    }
    return { ok: true, reason: `${lagMs} ms behind` };
  }

  // ——— for people ———

  /** Whoever decides about a salvage file moves it away while this node runs. */
  async freshStatus(): Promise<NodeStatus> {
    const { state, options } = this.#core;
    await this.#lookAtDisk();
    if (this.#replacement.salvage.length > 0 && !isEnding(state)) {
      await this.#replacement
        .listSalvage()
        .catch((error: unknown) =>
          options.logger.warn('the salvage files could not be listed', { reason: messageOf(error) }),
        );
    }
    return this.status();
  }

  status(): NodeStatus {
    const { options, nodeId, state, directory, engine, members, book } = this.#core;
    const current = engine?.history.current;
    const finding = engine?.tableHealth.finding;
    return {
      name: options.name,
      nodeId,
      version: options.version,
      role: this.role,
      state,
      url: options.advertiseUrl,
      dataDirectory: directory.path,
      clusterId: engine?.clusterId ?? null,
      epoch: current === undefined ? null : { number: current.number, id: current.id },
      history: engine?.history ?? EpochHistory.EMPTY,
      positions: {
        appended: this.#position(engine?.wal.end.lsn),
        durable: this.#position(engine?.wal.end.lsn),
        visible: this.#position(engine?.table.visible.lsn),
        applied: this.#position(engine?.table.applied.lsn),
        checkpointed: this.#position(engine?.wal.checkpointedLsn),
      },
      inStep: this.#core.isInStep,
      doubt:
        this.#step.doubt ??
        (this.role === 'primary' && this.#core.generation?.downstream?.membership.isIsolated === true
          ? 'alone'
          : null),
      uptimeMs: Math.round(options.environment.clock.monotonicMs() - this.#startedMs),
      upstream: this.#upstreamStatus(),
      members: members.all,
      followers: this.#followers(),
      promise: book.promise,
      fence: directory.identity.fence,
      table: { ...this.#tableStatus(finding), reason: finding?.reason ?? null },
      salvage: this.#replacement.salvage,
      tasks: [...this.#snapshots.tasks, ...this.#replacement.tasks],
      log: {
        segments: engine?.wal.segments.length ?? 0,
        bytes: engine?.wal.sizeBytes ?? 0,
        firstLsn: (engine?.wal.start.lsn ?? 0) + 1,
      },
      disk: this.#diskStatus(),
      counts: { reads: options.metrics.readsServed.total, writes: options.metrics.operationsCommitted.total },
    };
  }

  /**
   * To be called before `status` or the gauges, which are told at once. A disk that hangs keeps nobody
   * waiting: then it counts as before.
   */
  async #lookAtDisk(): Promise<void> {
    const { options, directory } = this.#core;
    const { disk, clock } = options.environment;
    const asking = disk.freeBytes(directory.path).then(
      (bytes) => {
        this.#freeBytes = bytes;
      },
      () => {
        this.#freeBytes = null;
      },
    );
    await Promise.race([asking, sleep(clock, DISK_WAIT_MS)]);
  }

  #diskStatus(): DiskStatus {
    const { engine } = this.#core;
    return {
      usedBytes:
        engine === undefined
          ? 0
          : engine.store.sizeBytes() + engine.store.unusedBytes() + engine.wal.sizeBytes,
      freeBytes: this.#freeBytes,
    };
  }

  #followers(): readonly FollowerStatus[] {
    const { engine, generation } = this.#core;
    const downstream = generation?.downstream;
    if (engine === undefined || downstream === undefined) return [];
    return downstream.followers.all.map((follower) => ({
      nodeId: follower.nodeId,
      name: follower.name,
      connected: follower.streamId !== null,
      inStep: downstream.leases.isInStep(follower.nodeId),
      sent: this.#position(follower.sentLsn),
      durable: this.#position(follower.durableLsn),
      applied: this.#position(follower.appliedLsn),
      lagOperations: engine.wal.end.lsn - follower.appliedLsn,
      lagBytes: engine.wal.bytesAfter(follower.durableLsn),
      lagMs: Math.round(downstream.followers.lagMs(follower)),
      table: this.#tableStatus(follower.table),
    }));
  }

  #upstreamStatus(): UpstreamStatus | null {
    const { upstream, upstreamUrl, engine, directory } = this.#core;
    if (upstreamUrl === null) return null;
    const { status } = upstream;
    const heartbeat = status?.heartbeat;
    const connected = status?.isConnected ?? false;
    return {
      url: upstreamUrl,
      connected,
      primaryPosition:
        heartbeat === undefined
          ? null
          : formatPosition({
              epochNumber: heartbeat.epoch.number,
              epochTag: epochTagOf(heartbeat.epoch.id),
              lsn: heartbeat.lsn,
            }),
      lagOperations:
        heartbeat === undefined ? null : Math.max(0, heartbeat.lsn - (engine?.table.visible.lsn ?? 0)),
      lagMs: upstream.lagMs,
      lastError:
        this.#replacement.trouble?.reason ??
        directory.identity.fence?.reason ??
        status?.lastError ??
        (connected ? null : (this.#failover.trouble ?? null)),
    };
  }

  #tableStatus(finding: TableFinding | undefined): TableStatus {
    if (finding === undefined) return { verdict: 'unchecked', position: null };
    return { verdict: finding.isSound ? 'sound' : 'damaged', position: this.#position(finding.lsn) };
  }

  #position(lsn: number | undefined): string {
    const { engine } = this.#core;
    return formatPosition(
      engine === undefined || lsn === undefined ? POSITION_ZERO : engine.history.positionOf(lsn),
    );
  }

  // ——— for Prometheus ———

  async metricsText(): Promise<{ contentType: string; text: string }> {
    const { metrics, environment } = this.#core.options;
    await Promise.race([
      Promise.all([this.freshStatus(), this.#census.refresh(this.#core.engine)]),
      sleep(environment.clock, DISK_WAIT_MS),
    ]);
    return { contentType: metrics.contentType, text: await metrics.text() };
  }

  #gauges(): NodeGauges {
    const { options, engine, generation } = this.#core;
    const upstream = this.#upstreamStatus();
    const disk = this.#diskStatus();
    const endLsn = engine?.wal.end.lsn ?? 0;
    return {
      isPrimary: this.role === 'primary',
      epochNumber: engine?.history.current?.number ?? 0,
      appendedLsn: endLsn,
      durableLsn: endLsn,
      visibleLsn: engine?.table.visible.lsn ?? 0,
      appliedLsn: engine?.table.applied.lsn ?? 0,
      checkpointedLsn: engine?.wal.checkpointedLsn ?? 0,
      queueOperations: generation?.groupCommit.queueOperations ?? 0,
      queueBytes: generation?.groupCommit.queueBytes ?? 0,
      unappliedBytes: engine?.table.unappliedBytes ?? 0,
      logBytes: engine?.wal.sizeBytes ?? 0,
      keyCount: this.#census.count,
      tableBytes: engine?.store.sizeBytes() ?? 0,
      salvageFileCount: this.#replacement.salvage.length,
      diskUsedBytes: disk.usedBytes,
      diskFreeBytes: disk.freeBytes,
      segmentCount: engine?.wal.segments.length ?? 0,
      isTableSound: engine?.tableHealth.finding?.isSound ?? null,
      isInStep: keepsStep(this.#core.live) ? this.#core.isInStep : null,
      requestBodyBytes: options.requestBodyBytes?.() ?? 0,
      upstreamLagOperations: upstream?.lagOperations ?? null,
      upstreamLagSeconds: upstream?.lagMs == null ? null : upstream.lagMs / 1000,
      followers: this.#followerGauges(),
    };
  }

  /** Also of members that a primary has not heard of since it became one: those are missed most. */
  #followerGauges(): readonly FollowerGauges[] {
    const { members, nodeId: ownId } = this.#core;
    const followers = this.#followers();
    const isAbsent = ({ nodeId }: Member): boolean =>
      nodeId !== ownId && !followers.some((follower) => follower.nodeId === nodeId);
    const absent = this.role === 'primary' ? members.all.filter(isAbsent) : [];
    const names = [...followers, ...absent].map(({ name }) => name);
    // Whoever replaces a machine gives the new node the old one's name, and both are members until one is
    // forgotten.
    const labelOf = ({ name, nodeId }: Pick<Member, 'name' | 'nodeId'>): string =>
      names.indexOf(name) === names.lastIndexOf(name) ? name : `${name}-${nodeId.slice(0, 8)}`;
    return [
      ...followers.map((follower) => ({
        name: labelOf(follower),
        connected: follower.connected,
        lagOperations: follower.lagOperations,
        lagBytes: follower.lagBytes,
        lagSeconds: follower.lagMs / 1000,
        isTableSound: follower.table.verdict === 'unchecked' ? null : follower.table.verdict === 'sound',
      })),
      ...absent.map((member) => ({
        name: labelOf(member),
        connected: false,
        lagOperations: null,
        lagBytes: null,
        lagSeconds: null,
        isTableSound: null,
      })),
    ];
  }
}
