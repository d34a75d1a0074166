/**
 * Manages the replication stream from a node's upstream. At most one stream is open, across all role changes.
 */
import type { TableFinding } from '../../protocol/digest-point.ts';
import type { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { LogReceiver, type ReceiverStatus } from './log-receiver.ts';
import type { LogSink } from './log-sink.ts';
import type { Member, MemberList } from '../membership/member-list.ts';
import type { HeartbeatFrame } from './stream-protocol.ts';
import type { Engine } from '../../storage/engine.ts';
import type { ClusterOptions } from '../cluster-options.ts';

export interface UpstreamListener {
  onHeartbeat(heartbeat: HeartbeatFrame): void;
  onMembers(members: readonly Member[]): void;
  /** Is called when received operations have changed the epoch history. */
  onHistoryChanged(): void;
  /** Is called when the upstream has ended the stream with a refusal that a retry would not resolve. */
  onRefused(error: ShiplogError): void;
}

export interface UpstreamLinkOptions {
  readonly node: ClusterOptions;
  readonly nodeId: () => string;
  readonly members: MemberList;
  /** Returns true if this replica has seen its current upstream act as the primary. */
  readonly followsPrimary: () => boolean;
  readonly listener: () => UpstreamListener;
  readonly onMinAppliedLsn: () => void;
  readonly onSinkFailed: (error: unknown) => void;
}

export class UpstreamLink {
  readonly #options: UpstreamLinkOptions;
  #receiver: LogReceiver | undefined;
  /**
   * The monotonic time at which the upstream last refused this node, because of its epoch history or its id.
   */
  #refusedMs = Number.NEGATIVE_INFINITY;
  #lastHeartbeat: HeartbeatFrame | undefined;

  constructor(options: UpstreamLinkOptions) {
    this.#options = options;
  }

  /** Opens a stream from `url`, unless a stream is already open or connecting. */
  start(url: string, engine: Engine): void {
    if (this.#receiver !== undefined) return;
    const { node, nodeId, members, followsPrimary, listener, onSinkFailed } = this.#options;
    const { environment, logger, metrics, name, advertiseUrl } = node;
    this.#receiver = new LogReceiver({
      ...environment,
      logger,
      metrics,
      upstreamUrl: url,
      sink: this.#sinkOf(engine),
      clusterId: engine.clusterId,
      nodeId: nodeId(),
      nodeName: name,
      advertiseUrl,
      onMembers: (list) => listener().onMembers(list),
      onMinAppliedLsn: this.#options.onMinAppliedLsn,
      members,
      tableFinding: () => findingOf(engine),
      onHeartbeat: (heartbeat) => {
        engine.tableHealth.notePrimary(heartbeat);
        this.#onHeartbeat(heartbeat);
      },
      isProven: followsPrimary,
      onRefused: (error) => {
        this.#receiver = undefined;
        listener().onRefused(error);
      },
      onSinkFailed,
    });
    this.#receiver.start();
  }

  /**
   * Reopens the stream. Does nothing for one heartbeat interval after the upstream has refused this node,
   * because the upstream would only refuse again.
   */
  restart(url: string, engine: Engine): void {
    if (this.#nowMs() - this.#refusedMs >= LIMITS.heartbeatIntervalMs) this.start(url, engine);
  }

  noteRefused(): void {
    this.#refusedMs = this.#nowMs();
  }

  #sinkOf(engine: Engine): LogSink {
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
      get isAwaited() {
        return engine.table.visible.waiterCount > 0;
      },
      get readCount() {
        return engine.table.cachedRows.readCount;
      },
      commit: async (sources) => {
        const { history } = engine;
        await engine.committer.commit(sources);
        if (engine.history !== history) this.#options.listener().onHistoryChanged();
      },
    };
  }

  #onHeartbeat(heartbeat: HeartbeatFrame): void {
    this.#lastHeartbeat = heartbeat;
    this.#options.listener().onHeartbeat(heartbeat);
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

  /** Returns the last heartbeat from any upstream, even after its stream has ended. */
  get lastHeartbeat(): HeartbeatFrame | undefined {
    return this.#lastHeartbeat;
  }

  /** Returns true if recent heartbeats show that the stream leads to a running primary. */
  get isFollowingPrimary(): boolean {
    return this.#receiver?.isFollowingPrimary() ?? false;
  }

  get isInStep(): boolean {
    return this.#receiver?.isInStep ?? false;
  }

  /**
   * Returns the LSN through which every replica with an `ack=step` lease has applied the log.
   *
   * Returns Infinity if there is no other replica to wait for. That is so in a cluster of two: the other
   * member is the primary, which applies everything before sending it.
   */
  get minAppliedLsn(): number {
    return this.#receiver === undefined || this.#options.members.all.length <= 2
      ? Number.POSITIVE_INFINITY
      : this.#receiver.minAppliedLsn;
  }

  get isQuiet(): boolean {
    return this.#receiver?.isQuiet() ?? false;
  }

  /** Gives up this replica's lease, so that writes on the primary stop waiting for it. */
  async leaveStep(): Promise<void> {
    await this.#receiver?.leaveStep();
  }

  /**
   * Returns the time since this node last heard anything new from the primary, directly or through other
   * replicas. Returns Infinity if there is no stream.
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
    return this.#options.node.environment.clock.monotonicMs();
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
