/** The node's stream from its upstream: at most one at a time, whatever happens to its role meanwhile. */
import type { TableFinding } from '../../protocol/digest-point.ts';
import type { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { LogReceiver, type ReceiverStatus } from './log-receiver.ts';
import type { LogSink } from './log-sink.ts';
import type { Member, MemberList } from '../membership/member-list.ts';
import type { HeartbeatFrame } from './stream-protocol.ts';
import type { Engine } from '../../storage/engine.ts';
import type { NodeOptions } from '../../node/node-options.ts';

export interface UpstreamListener {
  heardHeartbeat(heartbeat: HeartbeatFrame): void;
  heardMembers(members: readonly Member[]): void;
  /** What came has changed the epoch history. */
  historyChanged(): void;
  /** The upstream refused what asking again does not mend; the stream has ended. */
  refused(error: ShiplogError): void;
}

export interface UpstreamLinkOptions {
  readonly node: NodeOptions;
  readonly nodeId: () => string;
  readonly members: MemberList;
  /** Was the present upstream seen to be the primary? */
  readonly followsPrimary: () => boolean;
  readonly listener: () => UpstreamListener;
  readonly onMinAppliedLsn: () => void;
  readonly onSinkFailed: (error: unknown) => void;
}

export class UpstreamLink {
  readonly #options: UpstreamLinkOptions;
  #receiver: LogReceiver | undefined;
  /** Monotonic ms at which the upstream said that our history is not its own. */
  #refusedMs = Number.NEGATIVE_INFINITY;
  #lastHeartbeat: HeartbeatFrame | undefined;

  constructor(options: UpstreamLinkOptions) {
    this.#options = options;
  }

  /** Does nothing where a stream is there, or on its way. */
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
      onMembers: (list) => listener().heardMembers(list),
      onMinAppliedLsn: this.#options.onMinAppliedLsn,
      members,
      tableFinding: () => findingOf(engine),
      onHeartbeat: (heartbeat) => {
        engine.tableHealth.notePrimary(heartbeat);
        this.#heard(heartbeat);
      },
      isProven: followsPrimary,
      onRefused: (error) => {
        this.#receiver = undefined;
        listener().refused(error);
      },
      onSinkFailed,
    });
    this.#receiver.start();
  }

  /**
   * An upstream that has just refused would refuse again: it is asked once a second, not as fast as it
   * answers.
   */
  startAgain(url: string, engine: Engine): void {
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
        if (engine.history !== history) this.#options.listener().historyChanged();
      },
    };
  }

  #heard(heartbeat: HeartbeatFrame): void {
    this.#lastHeartbeat = heartbeat;
    this.#options.listener().heardHeartbeat(heartbeat);
  }

  /** Resolves when nothing comes any more. Until then nothing else is started. */
  async stop(): Promise<void> {
    for (let receiver = this.#receiver; receiver !== undefined; receiver = this.#receiver) {
      await receiver.stop();
      if (this.#receiver === receiver) this.#receiver = undefined;
    }
  }

  /** The list of members on this node's disk is another one: the upstream hears of it now. */
  confirm(): void {
    this.#receiver?.confirm();
  }

  get status(): ReceiverStatus | undefined {
    return this.#receiver?.status;
  }

  /** Also after the stream has ended: the primary's last words, through whichever upstream. */
  get lastHeartbeat(): HeartbeatFrame | undefined {
    return this.#lastHeartbeat;
  }

  /** Is the primary alive at the other end, as far as its heartbeats tell? */
  get isFollowingPrimary(): boolean {
    return this.#receiver?.isFollowingPrimary() ?? false;
  }

  get isInStep(): boolean {
    return this.#receiver?.isInStep ?? false;
  }

  /** Up to here all in step show the log. Of two nodes, the primary shows all that it sends. */
  get minAppliedLsn(): number {
    return this.#receiver === undefined || this.#options.members.all.length <= 2
      ? Number.POSITIVE_INFINITY
      : this.#receiver.minAppliedLsn;
  }

  get isQuiet(): boolean {
    return this.#receiver?.isQuiet() ?? false;
  }

  /** See `LogReceiver.leaveStep`. */
  async leaveStep(): Promise<void> {
    await this.#receiver?.leaveStep();
  }

  /** How long nothing new has come of the primary; for ever where nothing is asked for. */
  get silentMs(): number {
    return this.#receiver?.primarySilentMs() ?? Number.POSITIVE_INFINITY;
  }

  /** How long ago this node last knew that it had all that the primary had; null = never yet. */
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

/** Its reason is for people, and stays here. */
function findingOf({ tableHealth }: Engine): TableFinding | undefined {
  const { finding } = tableHealth;
  return finding === undefined ? undefined : { isSound: finding.isSound, lsn: finding.lsn };
}
