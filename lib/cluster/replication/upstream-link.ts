/**
 * Manages the stream over which this node receives the log from another node (its upstream). At most one such
 * stream is open at a time, even while the node changes its role.
 */
import type { TableFinding } from '../../protocol/digest-point.ts';
import type { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { Component } from '../component.ts';
import type { NodeBase } from '../node-base.ts';
import { LogReceiver, type ReceiverStatus } from './log-receiver.ts';
import type { LogSink } from './log-sink.ts';
import type { Member } from '../membership/member-list.ts';
import type { HeartbeatFrame } from './stream-protocol.ts';
import type { Engine } from '../../storage/engine.ts';
import type { LongLeases } from '../read-leases/long-leases.ts';
import { SUCCESSOR_WAIT_MS } from '../read-leases/step-lease.ts';

export interface UpstreamListener {
  onHeartbeat(heartbeat: HeartbeatFrame): void;
  onMembers(members: readonly Member[]): void;
  /** Is called when received operations have changed the epoch history. */
  onHistoryChanged(): void;
  /**
   * Is called when the node that this replica follows has refused it for good, for example because their logs
   * have diverged.
   */
  onRefused(error: ShiplogError): void;
}

interface UpstreamLinkDependencies extends NodeBase {
  /** This is present if the node has an arbiter. */
  readonly longLeases?: LongLeases | undefined;
  readonly listener: () => UpstreamListener;
  readonly onMinAppliedLsn: () => void;
}

/** A failover is expected to be over this long after `failoverAfterMs`. */
const FAILOVER_MS_MAX = 5_000;
/** A replica that gets no lease within this time may never get one, as on a slow link. */
const FIRST_LEASE_MS_MAX = 3_000;

export class UpstreamLink extends Component<UpstreamLinkDependencies> {
  #receiver: LogReceiver | undefined;
  /**
   * The monotonic time at which the upstream node last refused to stream to this node, because their logs
   * conflict or this node's id is in use.
   */
  #refusedMs = Number.NEGATIVE_INFINITY;
  #lastHeartbeat: HeartbeatFrame | undefined;
  #lastInStep: HeartbeatFrame | undefined;
  /** The monotonic time until which this process expects its first lease. Undefined before the first heartbeat. */
  #firstLeaseDueMs: number | undefined;
  #grantedMs = this.#nowMs();
  #primaryHeartbeatMs = Number.NEGATIVE_INFINITY;
  #heldLsn = Number.POSITIVE_INFINITY;
  /** The monotonic time at which `#heldLsn` stops counting. */
  #heldUntilMs = 0;

  /** Opens a stream from `url`, unless a stream is already open or connecting. */
  start(url: string, engine: Engine): void {
    if (this.#receiver !== undefined) return;
    const { node, directory, members, role, replicaRole, listener } = this.shared;
    const { environment, logger, metrics, name, advertiseUrl } = node;
    this.#receiver = new LogReceiver({
      ...environment,
      logger,
      metrics,
      upstreamUrl: url,
      sink: this.#sinkOf(engine),
      clusterId: engine.clusterId,
      nodeId: directory.identity.nodeId,
      nodeName: name,
      advertiseUrl,
      version: node.version,
      neverTakesOver: node.neverTakesOver,
      longLeases: this.shared.longLeases,
      onGrant: () => {
        this.#grantedMs = this.#nowMs();
        this.notePrimaryAlive();
      },
      onMembers: (list) => listener().onMembers(list),
      onMinAppliedLsn: (heldLsn) => {
        this.#noteHeld(heldLsn);
        this.shared.onMinAppliedLsn();
      },
      members,
      clockAheadMs: () => engine.timeOfDay.reportedAheadMs,
      tableFinding: () => findingOf(engine),
      onHeartbeat: (heartbeat) => {
        engine.tableHealth.notePrimary(heartbeat);
        this.#onHeartbeat(heartbeat);
      },
      replicaRole,
      isProven: () => !replicaRole.isUndecided,
      onRefused: (error) => {
        this.#receiver = undefined;
        listener().onRefused(error);
      },
      onFailed: (error) => role.fail(error),
    });
    this.#receiver.start();
  }

  /**
   * Reopens the log stream. Does nothing if the upstream node refused this node less than one heartbeat
   * interval ago, because it would only refuse again.
   */
  restart(url: string, engine: Engine): void {
    if (this.#nowMs() - this.#refusedMs >= LIMITS.heartbeatIntervalMs) this.start(url, engine);
  }

  noteRefused(): void {
    this.#refusedMs = this.#nowMs();
  }

  #sinkOf(engine: Engine): LogSink {
    const { arbiter, streamEarly = true, neverTakesOver = false } = this.shared.node;
    const { replicaRole } = this.shared;
    return {
      get end() {
        return engine.wal.end;
      },
      get history() {
        return engine.history;
      },
      get visibleLsn() {
        return engine.table.visible.lsn;
      },
      isReady: true,
      get takesEarly() {
        return arbiter !== undefined && streamEarly && !neverTakesOver && !replicaRole.isReadReplica;
      },
      get isAwaited() {
        return engine.table.visible.waiterCount > 0;
      },
      get readCount() {
        return engine.table.cachedRows.readCount;
      },
      commit: (sources, ackBound, primarySync) => {
        const { history } = engine;
        engine.ackBound.set(ackBound);
        const committing = engine.committer.commit(sources, primarySync);
        // Only a control record can change the history.
        if (sources.every(({ control }) => control === undefined)) return committing;
        return committing.then(() => {
          if (engine.history !== history) this.shared.listener().onHistoryChanged();
        });
      },
    };
  }

  #onHeartbeat(heartbeat: HeartbeatFrame): void {
    this.#lastHeartbeat = heartbeat;
    const mayGetLease = heartbeat.path.length === 1 && !this.shared.replicaRole.isReadReplica;
    this.#firstLeaseDueMs ??= mayGetLease ? this.#nowMs() + FIRST_LEASE_MS_MAX : Number.NEGATIVE_INFINITY;
    if (heartbeat.path.length === 1) this.#primaryHeartbeatMs = this.#nowMs();
    if (heartbeat.path.length === 1) this.notePrimaryAlive();
    this.#noteHeld(heartbeat.heldLsn);
    this.shared.listener().onHeartbeat(heartbeat);
  }

  /** Call this at each sign of life that comes straight from a primary. */
  notePrimaryAlive(): void {
    const heartbeat = this.#lastHeartbeat;
    // A primary that grants no leases waits for no replica, so a live stream is the most that one can have.
    const isInStep = heartbeat?.keepsStep === true ? this.isInStep : this.isFollowingPrimary;
    this.#lastInStep = isInStep ? heartbeat : undefined;
    if (this.#lastInStep !== undefined) this.#firstLeaseDueMs = Number.NEGATIVE_INFINITY;
  }

  /** True in the moment between this process's first heartbeat and its first lease. */
  get awaitsFirstLease(): boolean {
    return this.#nowMs() < (this.#firstLeaseDueMs ?? Number.NEGATIVE_INFINITY);
  }

  /**
   * The last heartbeat, if this process was in step at the primary's last sign of life. Otherwise the primary
   * may have been acknowledging writes without this replica.
   */
  get lastInStep(): HeartbeatFrame | undefined {
    return this.#lastInStep;
  }

  #noteHeld(lsn = Number.POSITIVE_INFINITY): void {
    if (lsn < 0) return;
    const { failoverAfterMs = LIMITS.failoverAfterMs } = this.shared.node;
    this.#heldLsn = lsn;
    this.#heldUntilMs = this.#nowMs() + failoverAfterMs + FAILOVER_MS_MAX;
  }

  /** Closes the stream, and resolves when nothing more can arrive. Until then, `start` has no effect. */
  async stop(): Promise<void> {
    for (let receiver = this.#receiver; receiver !== undefined; receiver = this.#receiver) {
      await receiver.stop();
      if (this.#receiver === receiver) this.#receiver = undefined;
    }
  }

  /** Sends a confirmation at once, so that the upstream learns that this node has saved a new member list. */
  confirm(): void {
    this.#receiver?.confirm();
  }

  get status(): ReceiverStatus | undefined {
    return this.#receiver?.status;
  }

  /** The id of the node whose stream is open, or whose frames are still being stored. */
  get streamsFrom(): string | undefined {
    return this.#receiver?.streamsFrom;
  }

  /** Returns the last heartbeat from any upstream, even after its stream has ended. */
  get lastHeartbeat(): HeartbeatFrame | undefined {
    return this.#lastHeartbeat;
  }

  /**
   * Returns the monotonic time before which this node must not replace the primary: two leases after each
   * grant. The start of this process counts as a grant, because the previous one may just have received one.
   */
  get promisedUntilMs(): number {
    return Math.max(this.#grantedMs + SUCCESSOR_WAIT_MS, this.shared.longLeases?.promisedUntilMs ?? 0);
  }

  /** Returns the monotonic time of the last heartbeat or grant that came straight from a primary. */
  get primaryContactMs(): number {
    return Math.max(this.#primaryHeartbeatMs, this.#grantedMs);
  }

  /** Returns true if this replica has recently heard from the primary, directly or through other replicas. */
  get isFollowingPrimary(): boolean {
    return this.#receiver?.isFollowingPrimary() ?? false;
  }

  get isInStep(): boolean {
    return this.#receiver?.isInStep ?? false;
  }

  /**
   * Returns the LSN that all replicas with a read lease have applied, as last reported by the primary.
   *
   * Returns Infinity if this replica need not wait for another replica, for example in a cluster of two.
   */
  get minAppliedLsn(): number {
    return this.#receiver === undefined || this.shared.members.all.length <= 2
      ? Number.POSITIVE_INFINITY
      : this.#receiver.minAppliedLsn;
  }

  /**
   * Returns the LSN through which no automatic failover discards this replica's log, or Infinity. The limit
   * outlasts the stream for as long as a failover may take. If none comes, watchers get the rest of the log.
   */
  get replicatedLsn(): number {
    const isLimited = this.#heldLsn !== Number.POSITIVE_INFINITY && this.#nowMs() < this.#heldUntilMs;
    return isLimited ? this.#heldLsn : Number.POSITIVE_INFINITY;
  }

  get isQuiet(): boolean {
    return this.#receiver?.isQuiet() ?? false;
  }

  /** Gives up this replica's lease, so that writes on the primary stop waiting for it. */
  async leaveStep(): Promise<void> {
    await this.#receiver?.leaveStep();
  }

  /**
   * Returns the time since the primary's last sign of life. A sign of life also counts if another replica
   * passed it on. Returns Infinity if this node is not replicating.
   */
  get silentMs(): number {
    return this.#receiver?.primarySilentMs() ?? Number.POSITIVE_INFINITY;
  }

  /** Returns the time since this replica was last known to be caught up, or null if it never was. */
  get lagMs(): number | null {
    const receiver = this.#receiver;
    const caughtUpMs = receiver?.status.caughtUpMs;
    if (receiver === undefined || caughtUpMs === undefined) return null;
    return receiver.hasCaughtUp ? 0 : Math.round(this.#nowMs() - caughtUpMs);
  }

  #nowMs(): number {
    return this.shared.clock.monotonicMs();
  }
}

/**
 * Returns the result of the last integrity check of the table, in the form that is sent to the upstream:
 * without the `reason` text.
 */
function findingOf({ tableHealth }: Engine): TableFinding | undefined {
  const { finding } = tableHealth;
  return finding === undefined ? undefined : { isSound: finding.isSound, lsn: finding.lsn };
}
