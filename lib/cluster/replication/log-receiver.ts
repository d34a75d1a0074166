/**
 * The receiving end of replication: follows one upstream's `GET /wal`, hands frames to a sink in
 * groups, confirms what is durable, and connects again after every cut from exactly where its own
 * log ends.
 */
import type { TableFinding } from '../../protocol/digest-point.ts';
import {
  type EpochHistory,
  type EpochRef,
  type LogPoint,
  isWithinReach,
} from '../../protocol/epoch-history.ts';
import { ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import { retryWhileDiskFull } from '../../env/disk/disk-full-retry.ts';
import { hex32 } from '../../base/integers.ts';
import { KIB, LIMITS } from '../../base/limits.ts';
import { checkOperations } from '../../protocol/operation-codec.ts';
import { isLoopback } from '../../protocol/node-url.ts';
import { errorFromProblem } from '../../protocol/problem.ts';
import { Notifier } from '../../env/time/notifier.ts';
import { type Clock, type Timer, nextTurn, sleep } from '../../env/time/clock.ts';
import type { Random } from '../../env/random.ts';
import { type Transport, type TransportResponse, readBody } from '../../env/network/transport.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Metrics } from '../../env/observe/metrics.ts';
import type { FrameSource } from '../../storage/wal/wal.ts';
import { encodeConfirmation } from './confirmation.ts';
import { OWN_LEVEL_HEADERS } from '../membership/known-writes.ts';
import type { Member, MemberList } from '../membership/member-list.ts';
import { RELEASE_REQUEST, HeldLease, LEASE_RENEWAL_MS, type StepGrant } from '../step/step-lease.ts';
import {
  type ControlFrame,
  type HeartbeatFrame,
  type HelloFrame,
  StreamDecoder,
  type StreamRecord,
} from './stream-protocol.ts';

/** Where received frames go: a committer, or while a snapshot is fetched, the bare log. */
export interface LogSink {
  /** Durable end of the sink's log: where the stream continues. */
  readonly end: LogPoint;
  readonly history: EpochHistory;
  /** What reads on this node show. */
  readonly visibleLsn: number;
  /** False while this node has no consistent state. */
  readonly isReady: boolean;
  /** How often clients have read here. */
  readonly readCount: number;
  /** Do clients of this node wait for what is still to come? */
  readonly isAwaited: boolean;
  commit(sources: readonly FrameSource[]): Promise<unknown>;
}

export interface LogReceiverOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly upstreamUrl: string;
  readonly sink: LogSink;
  /** The cluster that the log belongs to: an upstream of another one is refused. */
  readonly clusterId: string;
  readonly nodeId: string;
  readonly nodeName: string;
  readonly advertiseUrl: string;
  readonly onMembers: (members: readonly Member[]) => void;
  /** More of the log is shown by all in step: see `minAppliedLsn`. */
  readonly onMinAppliedLsn?: () => void;
  /** Where `onMembers` puts them; absent where this node keeps none. */
  readonly members?: Pick<MemberList, 'isSaved'>;
  /** What this node has found about its own table. */
  readonly tableFinding?: () => TableFinding | undefined;
  readonly onHeartbeat?: (heartbeat: HeartbeatFrame) => void;
  /** True where this upstream was seen to be the primary of this very cluster; absent where nobody knows. */
  readonly isProven?: () => boolean;
  /**
   * The upstream refused for good: `position-gone`, `history-diverged`, `chain-mismatch`,
   * `follower-ahead` or `other-cluster`; or for seconds, `duplicate-node`. The receiver has stopped.
   */
  readonly onRefused: (error: ShiplogError) => void;
  /** The sink failed: the node decides. The receiver has stopped. */
  readonly onSinkFailed: (error: unknown) => void;
}

export interface ReceiverStatus {
  readonly isConnected: boolean;
  /** A node of another cluster answers where the upstream was. */
  readonly isReplaced: boolean;
  /** Where the primary was at its last heartbeat. */
  readonly heartbeat: HeartbeatFrame | undefined;
  /** Monotonic ms of the last moment at which this node had all that the primary had. */
  readonly caughtUpMs: number | undefined;
  readonly lastError: string | undefined;
}

/** These don't get better by asking again. */
const FINAL_REFUSALS = [
  'position-gone',
  'history-diverged',
  'chain-mismatch',
  'follower-ahead',
  'other-cluster',
] as const;
/**
 * A stream that has broken is dropped by then, and what still lives under this node's id is another process.
 */
const DUPLICATE_MS_MAX = 3 * LIMITS.heartbeatIntervalMs;
const BACKOFF_MS_MIN = 50;
const BACKOFF_MS_MAX = 3_000;
/** Frames that wait for the sink; above it the stream is not read. */
const PENDING_BYTES_MAX = LIMITS.batchBytesMax;
/** So many reads in two turns of the event loop, and there is hardly a turn without any. */
const BUSY_READS = 8;
const REST_MS = 8;
/** What comes in larger pieces is worth a turn each: this node has to catch up. */
const SMALL_PIECE_BYTES = 16 * KIB;

/** A proxy that gathers the stream lets nothing through, or lumps of it. */
const NEVER_STEADY_HINT = ': it is cut off, or a proxy in between buffers its answers';
/** With two heartbeats missing, what comes is no steady stream. */
const STEADY_GAP_MS_MAX = 3 * LIMITS.heartbeatIntervalMs;

/** A primary whose replica has a lease has said something seven times by then. */
const GRANTS_SILENT_MS = 1_100;

/** Whoever stops does not wait longer until the primary has heard of it. */
const LEAVING_MS_MAX = 100;

class SinkFailure extends Error {}

export class LogReceiver {
  readonly #options: LogReceiverOptions;
  readonly #stopping = new AbortController();
  #running: Promise<void> | undefined;
  #isConnected = false;
  #heartbeat: HeartbeatFrame | undefined;
  #caughtUpMs: number | undefined;
  /** Monotonic ms of the last heartbeat that was a new one: a replica between hands on old ones too. */
  #primaryHeardMs = Number.NEGATIVE_INFINITY;
  /** Monotonic ms of the last lease that it granted. */
  #grantedMs = Number.NEGATIVE_INFINITY;
  #startedMs = 0;
  #lastError: string | undefined;
  #isReplaced = false;
  #upstreamNodeId: string | undefined;
  /** Monotonic ms since which the upstream says nothing but that it has another stream of this node. */
  #duplicateSinceMs: number | undefined;
  /** Heartbeats of this upstream have come as they were sent: no proxy holds them back. */
  #hasBeenSteady = false;
  #session: StreamSession | undefined;

  constructor(options: LogReceiverOptions) {
    this.#options = options;
  }

  /** The list of members on this node's disk is another one: the upstream hears of it now. */
  confirm(): void {
    this.#session?.confirm();
  }

  get status(): ReceiverStatus {
    return {
      isConnected: this.#isConnected,
      isReplaced: this.#isReplaced,
      heartbeat: this.#heartbeat,
      caughtUpMs: this.#caughtUpMs,
      lastError: this.#session?.trouble ?? this.#lastError,
    };
  }

  /** Does this node show all that was answered at `ack=step`? */
  get isInStep(): boolean {
    return this.#session?.isInStep ?? false;
  }

  /** Up to here all in step show the log, as the primary has told; Infinity where it grants no leases. */
  get minAppliedLsn(): number {
    return this.#session?.minAppliedLsn ?? Number.POSITIVE_INFINITY;
  }

  /** Is the primary alive at the other end, as far as its heartbeats tell? */
  isFollowingPrimary(): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    // Who renews a lease several times a second is missed sooner.
    const silentMs =
      nowMs - this.#grantedMs < LIMITS.primarySilentMs ? GRANTS_SILENT_MS : LIMITS.primarySilentMs;
    return this.#isConnected && nowMs - Math.max(this.#primaryHeardMs, this.#grantedMs) < silentMs;
  }

  /** Has the primary granted leases until a moment ago, and says nothing any more? */
  isQuiet(): boolean {
    const quietMs = this.#options.clock.monotonicMs() - this.#grantedMs;
    return quietMs > 2 * LEASE_RENEWAL_MS && quietMs < LIMITS.peerSilentMs;
  }

  /** Since the last new heartbeat of the primary, or since the start. */
  primarySilentMs(): number {
    return (
      this.#options.clock.monotonicMs() - Math.max(this.#primaryHeardMs, this.#grantedMs, this.#startedMs)
    );
  }

  start(): void {
    this.#startedMs = this.#options.clock.monotonicMs();
    this.#running = this.#run();
  }

  /** Resolves when the primary need not wait for this node any more, or a moment later. */
  async leaveStep(): Promise<void> {
    await this.#session?.leaveStep();
  }

  /** Resolves when nothing more goes to the sink. */
  async stop(): Promise<void> {
    await this.leaveStep();
    this.#stopping.abort(new Error('the receiver was stopped'));
    await this.#running;
  }

  async #run(): Promise<void> {
    const { clock, random, logger, metrics, upstreamUrl } = this.#options;
    let backoffMs = BACKOFF_MS_MIN;
    while (!this.#stopping.signal.aborted) {
      const endBefore = this.#options.sink.end.lsn;
      const connectedMs = clock.monotonicMs();
      try {
        await this.#followOnce();
      } catch (error) {
        if (this.#stopping.signal.aborted) return;
        if (error instanceof SinkFailure) return this.#options.onSinkFailed(error.cause);
        this.#isReplaced = isShiplogError(error, 'other-cluster') && this.#options.isProven?.() === true;
        if (!this.#isReplaced && isShiplogError(error) && this.#isFinal(error)) {
          return this.#options.onRefused(error);
        }
        // Nothing is wrong with what this node has: it is as if nobody answered.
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
      backoffMs = madeProgress ? BACKOFF_MS_MIN : Math.min(backoffMs * 2, BACKOFF_MS_MAX);
      // Jittered, so that replicas don't come back all at once.
      await sleep(clock, backoffMs * (0.5 + random.uniform()), this.#stopping.signal).catch(() => {});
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
    const silence = new SilenceWatch(clock, LIMITS.peerSilentMs, () => {
      connection.abort(
        new Error(
          `${upstreamUrl} was silent for ${LIMITS.peerSilentMs} ` +
            `ms${this.#hasBeenSteady || silence.wasSteady ? '' : NEVER_STEADY_HINT}`,
        ),
      );
    });
    try {
      const response = await transport.request(upstreamUrl, {
        method: 'GET',
        target: this.#target(),
        headers: OWN_LEVEL_HEADERS,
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
        (control) => this.#takeControl(control),
        () => this.#noteProgress(),
      );
      await this.#session.run();
    } catch (error) {
      // The reason for which we broke off says more than the broken connection.
      throw connection.signal.aborted && !(error instanceof SinkFailure) ? connection.signal.reason : error;
    } finally {
      silence.end();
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
    parameters.set('advertise', advertiseUrl);
    return `/wal?${parameters.toString()}`;
  }

  /**
   * Behind a tunnel or a proxy, the address that the upstream gives itself may lead to this node: then it is
   * where it is followed.
   */
  #seenFromHere(members: readonly Member[]): readonly Member[] {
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

  #takeControl(control: ControlFrame): void {
    const { nodeId, onMembers, logger, upstreamUrl, clusterId } = this.#options;
    switch (control.kind) {
      case 'hello':
        if (control.clusterId !== clusterId) {
          throw new ShiplogError(
            'other-cluster',
            `${upstreamUrl} belongs to cluster ${control.clusterId}, this node to ${clusterId}`,
          );
        }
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
        onMembers(this.#seenFromHere(control.members));
        return;
      case 'heartbeat':
        if (control.path.includes(nodeId)) {
          throw new ShiplogError('peer-protocol', `${upstreamUrl} gets its log from this node: a circle`);
        }
        refuseOutOfReach(control.epoch, this.#options.sink);
        // Words without a path are no primary's, and those that were heard before say nothing about now.
        if (
          control.path.length > 0 &&
          (control.wallMs !== this.#heartbeat?.wallMs || control.lsn !== this.#heartbeat.lsn)
        ) {
          this.#primaryHeardMs = this.#options.clock.monotonicMs();
        }
        this.#heartbeat = control;
        this.#options.onHeartbeat?.(control);
        this.#noteProgress();
        return;
      case 'members':
        return onMembers(this.#seenFromHere(control.members));
      case 'end':
        throw new ShiplogError('stopping', `${upstreamUrl} ended the stream: ${control.reason}`);
      case 'everywhere':
        return this.#options.onMinAppliedLsn?.();
      case 'lease':
        this.#grantedMs = this.#options.clock.monotonicMs();
        return;
      case 'salt':
        return;
    }
  }

  /**
   * Everything the primary had at its last heartbeat is visible here, and it is alive: not behind at this
   * moment.
   */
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

/** One connection: reads the stream, commits in groups, confirms. */
class StreamSession {
  readonly #options: LogReceiverOptions;
  readonly #response: TransportResponse;
  readonly #connection: AbortController;
  readonly #silence: SilenceWatch;
  readonly #onControl: (control: ControlFrame) => void;
  readonly #onProgress: () => void;
  #streamId: string | undefined;
  /** Lists of members that have come on this connection. */
  #listCount = 0;
  #pending: FrameSource[] = [];
  /** Memory that they hold: of a small frame all that it arrived with. */
  #pendingBytes = 0;
  #lastHeld: ArrayBufferLike | undefined;
  /** Do clients wait until this node has what they write? */
  #isAwaited = true;
  readonly #lease: HeldLease;
  /** Does the primary grant leases? */
  #mayAsk = false;
  minAppliedLsn = Number.POSITIVE_INFINITY;
  /** The primary knows that this node holds no lease any more. */
  #onLeft = (): void => {};
  #leaving: Promise<void> | undefined;
  #isRested = false;
  #isCommitting = false;
  #committing: Promise<void> = Promise.resolve();
  #sinkError: SinkFailure | ShiplogError | undefined;
  /** Why the stream waits for this node. */
  trouble: string | undefined;
  /** Rings when there is something to confirm. */
  readonly #notifier: Notifier;

  constructor(
    options: LogReceiverOptions,
    response: TransportResponse,
    connection: AbortController,
    silence: SilenceWatch,
    onControl: (control: ControlFrame) => void,
    onProgress: () => void,
  ) {
    this.#options = options;
    this.#notifier = new Notifier(options.clock);
    this.#lease = new HeldLease(options.clock);
    this.#response = response;
    this.#connection = connection;
    this.#silence = silence;
    this.#onControl = onControl;
    this.#onProgress = onProgress;
  }

  async run(): Promise<void> {
    const decoder = new StreamDecoder();
    try {
      for await (const bytes of this.#response.body) {
        this.#silence.heard();
        this.#options.metrics.streamBytesReceived.increment(bytes.length);
        for (const record of decoder.push(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length))) {
          this.#take(record);
        }
        this.#startCommitting();
        while (this.#pendingBytes > PENDING_BYTES_MAX && this.#isCommitting) await this.#committing;
        if (this.#sinkError !== undefined) throw this.#sinkError;
        if (bytes.length < SMALL_PIECE_BYTES) await this.#restWhereBusy();
      }
    } finally {
      // What was received whole is kept, also when the connection broke right after it.
      while (this.#isCommitting) await this.#committing;
      this.#notifier.close();
    }
    if (this.#sinkError !== undefined) throw this.#sinkError;
    throw new ShiplogError('peer-protocol', 'the stream ended without an end frame');
  }

  #take(record: StreamRecord): void {
    if (record.type === 'control' && record.control.kind === 'hello') return this.#greeted(record.control);
    // Before it, nobody knows whose log this is.
    if (this.#streamId === undefined) {
      throw new ShiplogError('peer-protocol', 'the peer did not say hello first');
    }
    if (record.type === 'control') {
      // Primaries of 0.2 don't say.
      if (record.control.kind === 'heartbeat') this.#heard(record.control);
      if (record.control.kind === 'lease') this.#takeLease(record.control);
      if (record.control.kind === 'everywhere') this.minAppliedLsn = record.control.lsn;
      this.#onControl(record.control);
      if (record.control.kind === 'members') {
        this.#listCount = record.control.listCount ?? this.#listCount + 1;
      }
      return;
    }
    const { header, bytes } = record;
    const control = checkOperations(
      bytes.subarray(bytes.length - header.payloadBytes),
      header.operationCount,
    );
    if (control?.kind === 'epoch-begin') refuseOutOfReach(control.epoch, this.#options.sink);
    this.#pending.push({ type: 'frame', header, bytes, control });
    if (bytes.buffer === this.#lastHeld) return;
    this.#lastHeld = bytes.buffer;
    this.#pendingBytes += bytes.buffer.byteLength;
  }

  #heard({ isAwaited, keepsStep = false, path }: HeartbeatFrame): void {
    this.#isAwaited = isAwaited !== false;
    const mayAsk = keepsStep && path.length === 1;
    if (mayAsk && !this.#mayAsk) this.#notifier.ring();
    this.#mayAsk = mayAsk;
  }

  #takeLease(grant: StepGrant): void {
    if (grant.ask === RELEASE_REQUEST) return this.#onLeft();
    const wasInStep = this.isInStep;
    // What the others show comes next.
    if (this.minAppliedLsn === Number.POSITIVE_INFINITY) this.minAppliedLsn = -1;
    this.#lease.take(grant, this.#options.sink.visibleLsn);
    if (!wasInStep) this.#notifier.ring();
  }

  get isInStep(): boolean {
    return this.#lease.isHeld(this.#options.sink.visibleLsn);
  }

  async leaveStep(): Promise<void> {
    if (this.isInStep) this.#leaving = this.#giveBack();
    await this.#leaving;
  }

  async #giveBack(): Promise<void> {
    const left = Promise.withResolvers<void>();
    const timer = this.#options.clock.setTimer(LEAVING_MS_MAX, left.resolve);
    this.#lease.giveBack();
    this.#onLeft = left.resolve;
    this.#notifier.ring();
    await left.promise;
    timer.cancel();
  }

  /**
   * Something between the nodes may double what it hands on. There is one request with confirmations all the
   * same.
   */
  #greeted(hello: HelloFrame): void {
    if (hello.streamId === this.#streamId) return;
    if (this.#streamId !== undefined) {
      throw new ShiplogError('peer-protocol', 'the peer began another stream in the middle of one');
    }
    this.#onControl(hello);
    this.#listCount = 1;
    this.#streamId = hello.streamId;
    void this.#confirmFor(hello.streamId);
  }

  #startCommitting(): void {
    if (this.#isCommitting || this.#pending.length === 0 || this.#sinkError !== undefined) return;
    this.#isCommitting = true;
    this.#committing = this.#commitAll();
  }

  /** While one group syncs, the next one gathers: as on the primary. */
  async #commitAll(): Promise<void> {
    while (this.#pending.length > 0 && this.#sinkError === undefined) {
      const group = this.#pending;
      this.#pending = [];
      this.#pendingBytes = 0;
      await this.#commit(group);
    }
    // In the same turn in which nothing was pending: a frame that arrives later starts the next loop.
    this.#isCommitting = false;
  }

  /**
   * Where reads keep this node busy, a frame that comes alone takes the time of some thirty of them. So the
   * stream is read every few milliseconds then, and what has come shares a group, unless a client of the
   * primary waits for what this node confirms, or one of its own for what it has written through this node.
   */
  async #restWhereBusy(): Promise<void> {
    const { clock, sink } = this.#options;
    // What comes first after a rest had been read before it.
    const isRested = this.#isRested;
    this.#isRested = false;
    if (isRested || this.#isAwaited || sink.isAwaited) return;
    const readsBefore = sink.readCount;
    await nextTurn(clock);
    await nextTurn(clock);
    if (sink.readCount - readsBefore < BUSY_READS) return;
    await sleep(clock, REST_MS);
    this.#isRested = true;
  }

  async #commit(group: readonly FrameSource[]): Promise<void> {
    const { sink, clock, logger } = this.#options;
    try {
      await retryWhileDiskFull({
        clock,
        attempt: async () => {
          await sink.commit(group);
          this.trouble = undefined;
          this.#onProgress();
          this.#notifier.ring();
        },
        onDiskFull: (error, isFirst) => {
          if (this.#connection.signal.aborted) throw error;
          // Not reading is the back-pressure: the primary keeps what we can't take.
          if (isFirst) {
            logger.warn('no disk space for the log; the stream waits', { retryMs: LIMITS.diskFullRetryMs });
          }
          this.trouble = error.message;
        },
      });
    } catch (error) {
      const isPeersFault =
        isShiplogError(error) && ['peer-protocol', 'history-diverged', 'disk-full'].includes(error.code);
      this.#sinkError = isPeersFault ? error : new SinkFailure('the sink failed', { cause: error });
      this.#connection.abort(this.#sinkError);
    }
  }

  /** Something is to be said that no commit has brought about. */
  confirm(): void {
    this.#notifier.ring();
  }

  /** All that have come, where the last one is on the disk; else none. */
  get #savedListCount(): number {
    return this.#options.members?.isSaved === true ? this.#listCount : 0;
  }

  /** Sends confirmations for as long as the stream lives; if they can't be sent, the stream ends too. */
  async #confirmFor(streamId: string): Promise<void> {
    const { transport, upstreamUrl } = this.#options;
    try {
      const response = await transport.request(upstreamUrl, {
        method: 'POST',
        target: `/peer/confirm?stream=${streamId}`,
        headers: { 'content-type': 'application/x-ndjson' },
        body: this.#confirmations(),
        signal: this.#connection.signal,
      });
      const body = await readBody(response.body, LIMITS.controlPayloadBytesMax);
      throw response.status < 300
        ? new ShiplogError('peer-protocol', 'the upstream takes no more confirmations')
        : errorFromProblem(response.status, body);
    } catch (error) {
      this.#connection.abort(error);
    }
  }

  async *#confirmations(): AsyncGenerator<Buffer> {
    const { sink } = this.#options;
    while (!this.#connection.signal.aborted) {
      const durableLsn = sink.end.lsn;
      const appliedLsn = Math.min(sink.visibleLsn, durableLsn);
      const listCount = this.#savedListCount;
      const ask = this.#mayAsk ? this.#lease.ask() : undefined;
      yield encodeConfirmation({
        epochId: sink.history.current?.id ?? '',
        durableLsn,
        appliedLsn,
        isReady: sink.isReady,
        listCount,
        leaseRequest: ask,
        receivedGrant: this.#lease.nameGrant(),
        table: this.#options.tableFinding?.(),
      });
      // What became durable or visible while the last line was on its way is said at once.
      if (
        sink.end.lsn > durableLsn ||
        Math.min(sink.visibleLsn, durableLsn) > appliedLsn ||
        listCount !== this.#savedListCount
      ) {
        continue;
      }
      await this.#notifier.next(this.#mayAsk ? LEASE_RENEWAL_MS : LIMITS.heartbeatIntervalMs);
    }
  }
}

/**
 * Before it is in the log, or remembered as what the primary announced: later promotions would have to go
 * beyond it.
 */
function refuseOutOfReach({ number }: EpochRef, { history }: LogSink): void {
  const known = history.current?.number ?? 0;
  if (!isWithinReach(number, known)) {
    throw new ShiplogError(
      'peer-protocol',
      `the peer speaks of epoch ${number}, this log is in epoch ${known}`,
    );
  }
}

/** Calls back when nothing was heard for too long. */
class SilenceWatch {
  readonly #clock: Clock;
  readonly #silentMs: number;
  readonly #onSilent: () => void;
  #heardMs: number;
  #heardCount = 0;
  #longestGapMs = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, silentMs: number, onSilent: () => void) {
    this.#clock = clock;
    this.#silentMs = silentMs;
    this.#onSilent = onSilent;
    this.#heardMs = clock.monotonicMs();
    this.#watch(silentMs);
  }

  heard(): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.#heardCount > 0) this.#longestGapMs = Math.max(this.#longestGapMs, nowMs - this.#heardMs);
    this.#heardCount += 1;
    this.#heardMs = nowMs;
  }

  /** Until the silence began, heartbeats came as they were sent. */
  get wasSteady(): boolean {
    return this.#heardCount > 1 && this.#longestGapMs < STEADY_GAP_MS_MAX;
  }

  #watch(delayMs: number): void {
    this.#timer = this.#clock.setTimer(delayMs, () => {
      const leftMs = this.#heardMs + this.#silentMs - this.#clock.monotonicMs();
      if (leftMs > 0) this.#watch(leftMs);
      else this.#onSilent();
    });
  }

  end(): void {
    this.#timer?.cancel();
  }
}
