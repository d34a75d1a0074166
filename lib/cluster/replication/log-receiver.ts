/**
 * Follows one upstream node through `GET /wal`. Each connection is handled by a `StreamSession`. When a
 * connection breaks, the receiver reconnects and continues exactly where its own log ends.
 */
import { ShiplogError, isFailedAssertion, isShiplogError, messageOf } from '../../base/errors.ts';
import { hex32 } from '../../base/integers.ts';
import { LIMITS } from '../../base/limits.ts';
import { isLoopback } from '../../protocol/node-url.ts';
import { errorFromProblem } from '../../protocol/problem.ts';
import { backoffMs } from '../../env/time/backoff.ts';
import { sleep } from '../../env/time/clock.ts';
import type { Random } from '../../env/random.ts';
import { readBody } from '../../env/network/transport.ts';
import { WRITE_LEVEL_HEADERS, isOutdated, outdatedError } from '../membership/stated-level.ts';
import type { Member } from '../membership/member-list.ts';
import { LEASE_RENEWAL_MS } from '../read-leases/step-lease.ts';
import type { ControlFrame, HeartbeatFrame } from './stream-protocol.ts';
import { SilenceTimer } from './silence-timer.ts';
import { SinkFailure, StreamSession, type StreamSessionOptions, refuseOutOfReach } from './stream-session.ts';
import {
  NEVER_TAKES_OVER_HEADERS,
  READ_REPLICA_HEADERS,
  TAKES_EARLY_HEADERS,
  VERSION_HEADER,
} from './wal-request.ts';

export interface LogReceiverOptions extends StreamSessionOptions {
  readonly random: Random;
  /** The id of this node's cluster. The receiver refuses an upstream from a different cluster. */
  readonly clusterId: string;
  readonly nodeId: string;
  readonly nodeName: string;
  readonly advertiseUrl: string;
  readonly version?: string;
  readonly neverTakesOver?: boolean | undefined;
  readonly onMembers: (members: readonly Member[]) => void;
  /** Is called when the primary reports how far all replicas with a read lease have applied the log. */
  readonly onMinAppliedLsn?: (heldLsn: HeartbeatFrame['heldLsn']) => void;
  readonly onHeartbeat?: (heartbeat: HeartbeatFrame) => void;
  readonly onGrant?: () => void;
  /**
   * Returns true if the upstream URL is known to belong to this cluster. In that case, an answer
   * from another cluster at that URL counts as a temporary outage, and the receiver keeps retrying.
   */
  readonly isProven?: () => boolean;
  /**
   * Is called after the receiver has stopped because of a permanent refusal: `position-gone`,
   * `history-diverged`, `chain-mismatch`, `follower-ahead`, `other-cluster`, or a `duplicate-node` that
   * lasted for seconds.
   */
  readonly onRefused: (error: ShiplogError) => void;
  /** Is called after the receiver has stopped because it could not read or store frames, or an assertion failed. */
  readonly onFailed: (error: unknown) => void;
}

export interface ReceiverStatus {
  readonly isConnected: boolean;
  /** True if a node of a different cluster now answers at the upstream's URL. */
  readonly isReplaced: boolean;
  /** The last heartbeat, which carries the primary's position. */
  readonly heartbeat: HeartbeatFrame | undefined;
  /** The monotonic time at which this node was last fully caught up with the primary. */
  readonly caughtUpMs: number | undefined;
  readonly lastError: string | undefined;
}

/** The receiver does not retry after these refusals, because they are permanent. */
const FINAL_REFUSALS = [
  'position-gone',
  'history-diverged',
  'chain-mismatch',
  'follower-ahead',
  'other-cluster',
] as const;
/**
 * How long the receiver keeps retrying after a `duplicate-node` refusal.
 *
 * The upstream may mistake this node's previous, broken stream for a second node with the same id. The
 * upstream drops a broken stream within this time. So if the refusals last longer, another process really is
 * using this node's id.
 */
const DUPLICATE_MS_MAX = 3 * LIMITS.heartbeatIntervalMs;
const BACKOFF = { firstMs: 50, maxMs: 3_000 };
/** With an arbiter, a restarted primary's writes wait for its holders, so they look for it more often. */
const HOLDER_BACKOFF = { ...BACKOFF, maxMs: 500 };
/**
 * This text is appended to the timeout error if the upstream's data has always arrived with long gaps. A
 * likely cause is a proxy that buffers the stream.
 */
const NEVER_STEADY_HINT = ': it is cut off, or a proxy in between buffers its answers';
/**
 * A replica with a read lease presumes the primary dead after hearing nothing from it for this long. The
 * primary normally renews the lease about seven times in that period.
 */
const GRANTS_SILENT_MS = 1_100;

/** Ends a stream on which this node has not stated its new role. */
class RoleChange extends Error {}

export class LogReceiver {
  readonly #options: LogReceiverOptions;
  readonly #stopping = new AbortController();
  #running: Promise<void> | undefined;
  #isConnected = false;
  #heartbeat: HeartbeatFrame | undefined;
  #caughtUpMs: number | undefined;
  /**
   * The monotonic time at which the last new heartbeat of the primary arrived. Repeated heartbeats do not
   * count, because a replica in between keeps relaying the last one after the primary has died.
   */
  #primaryContactMs = Number.NEGATIVE_INFINITY;
  /** The monotonic time at which the last lease grant arrived. */
  #grantedMs = Number.NEGATIVE_INFINITY;
  #startedMs = 0;
  #lastError: string | undefined;
  #isReplaced = false;
  #upstreamNodeId: string | undefined;
  /** The upstream's latest member list. */
  #members: readonly Member[] = [];
  /** True if this node has connected as a read replica. */
  #isReadReplica = false;
  /**
   * The monotonic time at which the upstream node began to refuse this node because its id is already in use.
   */
  #duplicateSinceMs: number | undefined;
  /**
   * True once the stream's data has been seen to arrive without long gaps. That shows that no proxy between
   * the two nodes buffers the stream.
   */
  #hasBeenSteady = false;
  #session: StreamSession | undefined;

  constructor(options: LogReceiverOptions) {
    this.#options = options;
  }

  /**
   * Immediately reports to the upstream what this node has stored and applied. Call this after saving a new
   * member list, because the report also confirms that list.
   */
  confirm(): void {
    this.#session?.confirmations.confirm();
  }

  get streamsFrom(): string | undefined {
    return this.#isConnected ? this.#upstreamNodeId : undefined;
  }

  get status(): ReceiverStatus {
    return {
      isConnected: this.#isConnected,
      isReplaced: this.#isReplaced,
      heartbeat: this.#heartbeat,
      caughtUpMs: this.#caughtUpMs,
      lastError: this.#session?.stallReason ?? this.#lastError,
    };
  }

  /**
   * True if this replica holds a read lease. While it does, the primary waits for this replica before it
   * acknowledges a write at `ack=step`, so reads here see all such writes.
   */
  get isInStep(): boolean {
    return this.#session?.confirmations.isInStep ?? false;
  }

  /**
   * Returns the LSN that all replicas with a read lease have applied, as last reported by the primary.
   * Returns Infinity if this replica has been granted no lease on the current connection.
   */
  get minAppliedLsn(): number {
    return this.#session?.confirmations.minAppliedLsn ?? Number.POSITIVE_INFINITY;
  }

  /** Returns true if the log stream is connected and this replica has recently heard from the primary. */
  isFollowingPrimary(): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    // Use a shorter timeout if the primary recently granted this replica a read lease. The primary renews a
    // lease several times a second, so even a short silence suggests that it is gone.
    const silentMs =
      nowMs - this.#grantedMs < LIMITS.primarySilentMs ? GRANTS_SILENT_MS : LIMITS.primarySilentMs;
    return this.#isConnected && nowMs - Math.max(this.#primaryContactMs, this.#grantedMs) < silentMs;
  }

  /**
   * Returns true if the primary has recently stopped renewing this replica's read lease. That is an early
   * sign that the primary is down. The time since the last renewal must be longer than two renewal intervals,
   * but shorter than `peerSilentMs`.
   */
  isQuiet(): boolean {
    const quietMs = this.#options.clock.monotonicMs() - this.#grantedMs;
    return quietMs > 2 * LEASE_RENEWAL_MS && quietMs < LIMITS.peerSilentMs;
  }

  /**
   * Returns how long this replica has heard nothing new from the primary. If it has never heard from the
   * primary, the time counts from the receiver's start.
   */
  primarySilentMs(): number {
    return (
      this.#options.clock.monotonicMs() - Math.max(this.#primaryContactMs, this.#grantedMs, this.#startedMs)
    );
  }

  start(): void {
    this.#startedMs = this.#options.clock.monotonicMs();
    this.#running = this.#run();
  }

  /**
   * Gives up this replica's `ack=step` lease, so that writes stop waiting for this replica. Resolves when the
   * primary confirms that, or after a short timeout.
   */
  async leaveStep(): Promise<void> {
    await this.#session?.confirmations.releaseLease();
  }

  /** Stops following the upstream. Resolves once this node will receive no more frames to store. */
  async stop(): Promise<void> {
    await this.leaveStep();
    this.#stopping.abort(new Error('the receiver was stopped'));
    await this.#running;
  }

  async #run(): Promise<void> {
    const { clock, random, logger, metrics, upstreamUrl } = this.#options;
    const backoff = this.#options.longLeases === undefined ? BACKOFF : HOLDER_BACKOFF;
    let doublings = 0;
    while (!this.#stopping.signal.aborted) {
      const endBefore = this.#options.sink.end.lsn;
      const connectedMs = clock.monotonicMs();
      try {
        await this.#followOnce();
      } catch (error) {
        if (this.#stopping.signal.aborted) return;
        if (error instanceof RoleChange) continue;
        if (error instanceof SinkFailure) return this.#options.onFailed(error.cause);
        if (isFailedAssertion(error)) return this.#options.onFailed(error);
        // A replica within a program has no status or messages that anyone reads, and would serve old values.
        if (this.#options.neverTakesOver === true && isShiplogError(error, 'outdated-member')) {
          return this.#options.onFailed(error);
        }
        this.#isReplaced = isShiplogError(error, 'other-cluster') && this.#options.isProven?.() === true;
        if (!this.#isReplaced && isShiplogError(error) && this.#isFinal(error)) {
          return this.#options.onRefused(error);
        }
        // A node of another cluster may answer at the primary's URL, for example if the primary restarted
        // with an empty disk. This replica's data is still valid, so keep retrying as if the primary were
        // down.
        const reason = this.#isReplaced
          ? `a node of another cluster answers at ${upstreamUrl}, where the primary was: ` +
            'did it start without its disk?'
          : messageOf(error);
        if (this.#lastError !== reason) {
          logger.warn('the stream from the upstream broke; connecting again', {
            upstream: upstreamUrl,
            reason,
          });
        }
        this.#lastError = reason;
      }
      metrics.streamReconnects.increment();
      const madeProgress =
        this.#options.sink.end.lsn > endBefore || clock.monotonicMs() - connectedMs > LIMITS.peerSilentMs;
      doublings = madeProgress ? 0 : doublings + 1;
      await sleep(clock, backoffMs(backoff, doublings, random), this.#stopping.signal).catch(() => {});
    }
  }

  #isFinal({ code }: ShiplogError): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    if (code !== 'duplicate-node') this.#duplicateSinceMs = undefined;
    else this.#duplicateSinceMs ??= nowMs;
    const isDuplicate =
      this.#duplicateSinceMs !== undefined && nowMs - this.#duplicateSinceMs >= DUPLICATE_MS_MAX;
    return isDuplicate || (FINAL_REFUSALS as readonly string[]).includes(code);
  }

  async #followOnce(): Promise<void> {
    const { transport, upstreamUrl, clock } = this.#options;
    const connection = new AbortController();
    const stop = (): void => connection.abort(this.#stopping.signal.reason);
    this.#stopping.signal.addEventListener('abort', stop, { once: true });
    const silence = new SilenceTimer(clock, LIMITS.peerSilentMs, () => {
      connection.abort(
        new Error(
          `${upstreamUrl} was silent for ${LIMITS.peerSilentMs} ` +
            `ms${this.#hasBeenSteady || silence.wasSteady ? '' : NEVER_STEADY_HINT}`,
        ),
      );
    });
    this.#isReadReplica = this.#options.replicaRole?.isReadReplica === true;
    try {
      const response = await transport.request(upstreamUrl, {
        method: 'GET',
        target: this.#target(),
        headers: {
          ...WRITE_LEVEL_HEADERS,
          ...(this.#options.version !== undefined && { [VERSION_HEADER]: this.#options.version }),
          ...(this.#options.neverTakesOver === true && NEVER_TAKES_OVER_HEADERS),
          ...(this.#isReadReplica && READ_REPLICA_HEADERS),
          ...(this.#options.sink.takesEarly === true && TAKES_EARLY_HEADERS),
        },
        signal: connection.signal,
        leavesUnread: true,
      });
      if (response.status !== 200) {
        throw errorFromProblem(response.status, await readBody(response.body, LIMITS.controlPayloadBytesMax));
      }
      this.#session = new StreamSession(
        this.#options,
        response,
        connection,
        silence,
        (control) => this.#handleControl(control),
        () => this.#noteProgress(),
      );
      await this.#session.run();
    } catch (error) {
      if (error instanceof SinkFailure || isFailedAssertion(error)) throw error;
      // If this node aborted the connection, the abort reason is more informative than the transport error.
      throw connection.signal.aborted ? connection.signal.reason : error;
    } finally {
      silence.cancel();
      this.#hasBeenSteady ||= silence.wasSteady;
      this.#session = undefined;
      this.#isConnected = false;
      this.#stopping.signal.removeEventListener('abort', stop);
      connection.abort(new Error('the stream has ended'));
    }
  }

  #target(): string {
    const { sink, clusterId, nodeId, nodeName, advertiseUrl } = this.#options;
    const epoch = sink.history.epochAt(sink.end.lsn);
    const parameters = new URLSearchParams({ after: String(sink.end.lsn) });
    if (epoch !== undefined) {
      parameters.set('epoch', epoch.id);
      parameters.set('chain', hex32(sink.end.chain));
    }
    parameters.set('cluster', clusterId);
    parameters.set('node', nodeId);
    parameters.set('name', nodeName);
    // Release 2.0 ignores the stated role, but enrolls no follower that lacks a URL. That also holds if the
    // upstream is promoted while this stream is open.
    if (!this.#isReadReplica) parameters.set('advertise', advertiseUrl);
    return `/wal?${parameters.toString()}`;
  }

  /**
   * Returns the list of cluster members, with a working URL for the node that this replica streams from.
   *
   * That node may advertise a URL that is useless here, such as `http://localhost` behind a tunnel. Such a
   * URL is replaced with the one that this replica is connected to.
   */
  #withReachableUpstream(members: readonly Member[]): readonly Member[] {
    const { upstreamUrl, advertiseUrl } = this.#options;
    const isLocal = (url: string): boolean => isLoopback(URL.parse(url)?.hostname ?? '');
    const leadsHere = (url: string): boolean =>
      url === advertiseUrl || (isLocal(url) && !isLocal(upstreamUrl));
    return members.map((member) =>
      member.nodeId === this.#upstreamNodeId && leadsHere(member.url)
        ? { ...member, url: upstreamUrl }
        : member,
    );
  }

  #handleControl(control: ControlFrame): void {
    const { nodeId, logger, upstreamUrl, clusterId } = this.#options;
    switch (control.kind) {
      case 'hello':
        if (control.clusterId !== clusterId) {
          throw new ShiplogError(
            'other-cluster',
            `${upstreamUrl} belongs to cluster ${control.clusterId}, this node to ${clusterId}`,
          );
        }
        if (isOutdated(control)) throw outdatedError(`the node ${control.nodeName}`);
        this.#refuseMembership(control.members);
        this.#isConnected = true;
        this.#duplicateSinceMs = undefined;
        this.#lastError = undefined;
        this.#isReplaced = false;
        this.#upstreamNodeId = control.nodeId;
        logger.info('following', {
          upstream: upstreamUrl,
          upstreamName: control.nodeName,
          afterLsn: this.#options.sink.end.lsn,
        });
        return this.#noteMembers(control.members);
      case 'heartbeat':
        if (control.path.includes(nodeId)) {
          throw new ShiplogError('peer-protocol', `${upstreamUrl} gets its log from this node: a circle`);
        }
        refuseOutOfReach(control.epoch, this.#options.sink);
        this.#settleRole(control.path);
        // Count the heartbeat as a sign that the primary is alive only if both of these hold:
        // - It came from a primary. Only such a heartbeat has a non-empty `path` (the nodes it has passed).
        // - It differs from the previous one. A replica that relays heartbeats keeps repeating the last one
        //   after the primary has died.
        if (
          control.path.length > 0 &&
          (control.wallMs !== this.#heartbeat?.wallMs || control.lsn !== this.#heartbeat.lsn)
        ) {
          this.#primaryContactMs = this.#options.clock.monotonicMs();
        }
        this.#heartbeat = control;
        this.#options.onHeartbeat?.(control);
        this.#noteProgress();
        return;
      case 'members':
        this.#refuseMembership(control.members);
        return this.#noteMembers(control.members);
      case 'end':
        throw new ShiplogError('stopping', `${upstreamUrl} ended the stream: ${control.reason}`);
      case 'everywhere':
        return this.#options.onMinAppliedLsn?.(control.heldLsn);
      case 'lease':
        this.#grantedMs = this.#options.clock.monotonicMs();
        return this.#options.onGrant?.();
      case 'ack-bound':
      case 'early':
      case 'synced':
      case 'salt':
        return;
    }
  }

  /** The cluster relies on a member for its writes and votes, so only an operator may end a membership. */
  #refuseMembership(members: readonly Member[]): void {
    const { nodeId, nodeName } = this.#options;
    if (!this.#isReadReplica || members.every((member) => member.nodeId !== nodeId)) return;
    throw new ShiplogError(
      'bad-config',
      `${nodeName} can't be a read replica while it is a member: run shiplog forget ${nodeName}, ` +
        'or set readReplica to false',
    );
  }

  #noteMembers(members: readonly Member[]): void {
    this.#members = members;
    this.#settleRole([]);
    this.#options.onMembers(this.#withReachableUpstream(members));
  }

  /** A new read replica reconnects at once, or its upstream would enroll it when it becomes the primary. */
  #settleRole(path: readonly string[]): void {
    const { replicaRole } = this.#options;
    replicaRole?.settle(this.#members, path);
    if (replicaRole?.isReadReplica === true && !this.#isReadReplica) throw new RoleChange();
  }

  /** True if the primary is alive and this node has applied everything up to the primary's last heartbeat. */
  get hasCaughtUp(): boolean {
    return (
      this.isFollowingPrimary() &&
      this.#heartbeat !== undefined &&
      this.#options.sink.visibleLsn >= this.#heartbeat.lsn
    );
  }

  #noteProgress(): void {
    if (this.hasCaughtUp) this.#caughtUpMs = this.#options.clock.monotonicMs();
  }
}
