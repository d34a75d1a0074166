/**
 * The sending end of replication: serves `GET /wal`, takes confirmations, and keeps one record per
 * follower. Only durable frames leave. A stream is pulled by whoever writes it to the socket, so a
 * slow follower costs one chunk and its place in the log.
 */
import {
  ShiplogError,
  assert,
  isShiplogError,
  messageOf,
  unreachable,
  isDiskFull,
} from '../../base/errors.ts';
import { ID } from '../../base/id.ts';
import { hex32 } from '../../base/integers.ts';
import { LIMITS } from '../../base/limits.ts';
import { unlessAborted } from '../../base/async/unless-aborted.ts';
import { FIRST_WRITE_LEVEL, OWN_WRITE_LEVEL } from '../../protocol/write-level.ts';
import type { ConfirmedMember } from '../../write/acknowledgements.ts';
import { Notifier } from '../../env/time/notifier.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { type Random, randomId } from '../../env/random.ts';
import {
  type TransportRequest,
  type TransportResponse,
  bodyOf,
  queryOf,
} from '../../env/network/transport.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Metrics } from '../../env/observe/metrics.ts';
import { WalCursor } from '../../storage/wal/wal-cursor.ts';
import type { Wal } from '../../storage/wal/wal.ts';
import { type Confirmation, ConfirmationDecoder } from './confirmation.ts';
import { type Follower, confirmed, connected, disconnected, lagMs } from './follower.ts';
import { type FollowerClaim, planHandshake } from './handshake.ts';
import { KnownWrites, type WriteReader, writeLevelIn } from '../membership/known-writes.ts';
import { MEMBER_NAME, MEMBER_URL, type Member, type MemberList } from '../membership/member-list.ts';
import { GIVES_BACK, GrantedLeases, type StepGrant } from '../step/step-lease.ts';
import { STEP_LAG_MS_MAX, StepPace } from '../step/step-pace.ts';
import { type HeartbeatFrame, encodeControl } from './stream-protocol.ts';

export interface LogSenderOptions {
  readonly wal: Wal;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly clusterId: string;
  readonly nodeId: string;
  readonly nodeName: string;
  readonly members: MemberList;
  /** Position of the primary as this node knows it, and the way it came. */
  readonly heartbeat: () => HeartbeatFrame;
  /** True on the primary: its list of members is everybody's. */
  readonly keepsMembers: () => boolean;
  /** What the log has, or had, up to what this node shows: see `protocol/write-level`. */
  readonly shownWriteLevel: () => number;
  /** Resolves once this node shows what its log has up to this LSN. */
  readonly untilShown: (lsn: number, signal: AbortSignal) => Promise<void>;
  /** A follower has confirmed something, counts from now on, or does not any more. */
  readonly onConfirmed: () => void;
  /** Do replicas that keep up get leases? On a primary only. */
  readonly keepsStep: () => boolean;
  /** Finds out whether one of them has become the primary. Never rejects, and does not take long. */
  readonly askMembers: () => Promise<void>;
}

interface LiveStream {
  readonly streamId: string;
  /** Undefined for a watcher, which keeps no log and confirms nothing. */
  readonly nodeId: string | undefined;
  /** What it knows. */
  readonly writeLevel: number;
  readonly cursor: WalCursor;
  /** Aborted to end the stream: with an end frame where the peer still reads. */
  readonly ending: AbortController;
  /** Aborted to drop the connection at once. */
  readonly dropping: AbortController;
  /** Monotonic ms at which its reader last wanted more. */
  pulledMs: number;
  /** It has a request with confirmations. */
  isConfirmed: boolean;
  /** The last list of members that was sent, and how many were. */
  members: readonly Member[];
  listCount: number;
  readonly pace: StepPace;
  /** To be sent. */
  grant: StepGrant | undefined;
  /** The last `minAppliedLsn` that was. */
  toldLsn: number;
  /** There is more to send. */
  ring: () => void;
}

const HEADERS = { 'content-type': 'application/vnd.shiplog.wal', 'cache-control': 'no-store' } as const;

/** It reads the stream, and the request with its confirmations has not even begun to arrive. */
const NEVER_HEARD_HINT =
  'it reads the log, but its confirmations do not arrive: if there is a proxy in between, ' +
  'turn off its buffering of requests (nginx: proxy_request_buffering off; proxy_http_version 1.1)';

export class LogSender {
  readonly #options: LogSenderOptions;
  readonly #streams = new Map<string, LiveStream>();
  readonly #followers = new Map<string, Follower>();
  /** To be asked before a new kind of write is taken. */
  readonly knownWrites: KnownWrites;
  readonly #leases: GrantedLeases;
  #minAppliedLsn = Number.POSITIVE_INFINITY;
  /** No replica is in step, and the others were asked whether this is still the primary. */
  #isLeftAlone = false;
  #isAsking = false;
  /** A member has confirmed something since this node started, or became the primary. */
  #isHeard = false;
  #begunMs: number;
  #silenceTimer: Timer | undefined;
  #isClosed = false;

  constructor(options: LogSenderOptions) {
    this.#options = options;
    this.#begunMs = options.clock.monotonicMs();
    this.knownWrites = new KnownWrites({
      levelInLog: options.shownWriteLevel,
      readers: () => this.#readers(),
    });
    this.#leases = new GrantedLeases(options.clock, () => this.#noteConfirmed());
    this.#presumeLeases();
    this.#watchSilence();
  }

  /** Of a former primary, or of this one before it started again: nobody has said here who holds one. */
  #presumeLeases(): void {
    if (!this.#options.keepsStep()) return;
    for (const { nodeId } of this.#others()) {
      if (this.#followers.get(nodeId)?.streamId == null) this.#leases.presume(nodeId);
    }
    this.#measureStep();
  }

  /** Up to here all replicas in step show the log; -1 while nobody knows, Infinity where there are none. */
  get minAppliedLsn(): number {
    return this.#minAppliedLsn;
  }

  /**
   * Has members, and none of them follows since this node began: it may be an old primary that comes back,
   * and can't see the new one.
   */
  get isUnheard(): boolean {
    return !this.#isHeard && this.#others().length > 0;
  }

  /** False where another node may have become the primary, and may have answered writes. */
  get isFollowed(): boolean {
    return this.#options.members.all.length <= 1 || this.#leases.isFollowed;
  }

  /**
   * Where the last one in step is gone, this node may have been away itself, for instance frozen: then
   * another one may be the primary by now.
   */
  #measureStep(): void {
    const lsn = this.#leases.minAppliedLsn((nodeId) => this.#followers.get(nodeId)?.appliedLsn ?? -1);
    const isAlone =
      lsn === Number.POSITIVE_INFINITY && this.#options.keepsStep() && this.#others().length > 0;
    this.#isLeftAlone &&= isAlone;
    this.#minAppliedLsn = isAlone && !this.#isLeftAlone ? -1 : lsn;
    if (isAlone && !this.#isLeftAlone) void this.#askMembers();
  }

  async #askMembers(): Promise<void> {
    if (this.#isAsking) return;
    this.#isAsking = true;
    await this.#options.askMembers();
    this.#isAsking = false;
    this.#isLeftAlone = true;
    if (!this.#isClosed) this.#noteConfirmed();
  }

  #noteConfirmed(): void {
    this.#measureStep();
    for (const stream of this.#streams.values()) if (this.#hasToTell(stream)) stream.ring();
    this.#options.onConfirmed();
  }

  /** With one replica alone, the primary shows all that it has. */
  #hasToTell({ nodeId, toldLsn }: LiveStream): boolean {
    return (
      toldLsn !== this.#minAppliedLsn &&
      this.#minAppliedLsn !== Number.POSITIVE_INFINITY &&
      this.#options.members.all.length > 2 &&
      nodeId !== undefined &&
      this.isInStep(nodeId)
    );
  }

  isInStep(nodeId: string): boolean {
    return this.#leases.holders.includes(nodeId);
  }

  /** Drops the record of a node that is away; of one that came back meanwhile it stays. */
  forget(nodeId: string): void {
    if (this.#followers.get(nodeId)?.streamId === null) this.#followers.delete(nodeId);
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get followers(): readonly Follower[] {
    return [...this.#followers.values()];
  }

  /** The lowest LSN from which the log is being read. */
  get readAfterLsn(): number | null {
    const lsns = [...this.#streams.values()].map(({ cursor }) => cursor.point.lsn);
    return lsns.length === 0 ? null : Math.min(...lsns);
  }

  /**
   * The LSN after which somebody may still need the log: members, also those not heard of since the start,
   * and readers. On a replica members follow others: the primary tells what they need. Who follows a replica
   * instead, only that knows.
   */
  neededAfterLsn(toldLsn?: number): number | null {
    const needs = this.readAfterLsn === null ? [] : [this.readAfterLsn];
    if (toldLsn === undefined) {
      for (const { nodeId } of this.#others()) {
        needs.push(this.#followers.get(nodeId)?.durableLsn ?? this.#options.wal.start.lsn);
      }
    } else {
      needs.push(toldLsn);
      const members = new Set(this.#options.members.all.map(({ nodeId }) => nodeId));
      // Also one that has no table yet: it comes back when it has made one.
      for (const { nodeId, durableLsn, hasConfirmed } of this.#followers.values()) {
        if (hasConfirmed && !members.has(nodeId)) needs.push(durableLsn);
      }
    }
    return needs.length === 0 ? null : Math.min(...needs);
  }

  /**
   * `GET /wal?after=<lsn>&epoch=&chain=&cluster=&node=&name=&advertise=`.
   * @throws ShiplogError `other-cluster`, `history-diverged`, `follower-ahead`, `chain-mismatch`,
   * `position-gone`, `duplicate-node`.
   */
  async serve(request: TransportRequest): Promise<TransportResponse> {
    const { wal, disk } = this.#options;
    this.#refuseWhenClosed();
    const query = parseQuery(request);
    this.#judge(query);
    if (query.node !== undefined) this.knownWrites.refuseOutdated(query.node.writeLevel);
    if (query.node !== undefined) this.#refuseImposter(query, query.node.nodeId);
    if (query.node !== undefined) this.#admit(query.node.nodeId);
    const cursor = await WalCursor.open(wal, disk, query.afterLsn).catch((error: unknown) => {
      // Who names no chain is a person, and has only miscounted.
      throw query.chain === undefined && isShiplogError(error, 'chain-mismatch')
        ? new ShiplogError('bad-request', error.message)
        : error;
    });
    let stream: LiveStream | undefined;
    try {
      this.#refuseOtherChain(query, cursor);
      if (request.method === 'HEAD') {
        await cursor.close();
        return { status: 200, headers: HEADERS, body: bodyOf() };
      }
      stream = this.#begin(query, cursor);
    } catch (error) {
      await cursor.close();
      throw error;
    }
    return {
      status: 200,
      headers: { ...HEADERS, 'shiplog-stream': stream.streamId },
      body: this.#bodyOf(stream, request.signal),
      abort: stream.dropping.signal,
    };
  }

  /**
   * Whoever confirms what it gets is a member. To ask for the stream is not enough: members are asked who the
   * primary is, and a web page can make a browser send any GET.
   */
  async #addMember(stream: LiveStream): Promise<void> {
    const { members, keepsMembers } = this.#options;
    const follower = stream.isConfirmed ? this.#followers.get(stream.nodeId!) : undefined;
    if (
      follower?.streamId === stream.streamId &&
      follower.url !== '' &&
      keepsMembers() &&
      !members.hasSaved(follower)
    ) {
      await members.add(follower);
    }
  }

  /**
   * Of a node that becomes the primary: who follows it is a member. What it knows of those who are away is
   * dropped, since they may have followed another node after that; log is kept for them as for all members
   * that have not been heard yet.
   */
  async beginTerm(): Promise<void> {
    for (const { nodeId } of this.followers) this.forget(nodeId);
    this.#isHeard = false;
    this.#begunMs = this.#options.clock.monotonicMs();
    this.#presumeLeases();
    for (const stream of this.#streams.values()) await this.#addMember(stream);
  }

  /** What the other members have of this log. */
  get confirmedMembers(): readonly ConfirmedMember[] {
    const { members, nodeId } = this.#options;
    // Who does not know this node takes a former primary for the last one, and can be promoted without a word
    // of those who follow this one.
    const isKnown = members.all.some((member) => member.nodeId === nodeId && member.isSettled === true);
    return this.#others().map((member) => {
      const follower = this.#followers.get(member.nodeId);
      const counts =
        isKnown &&
        member.isSettled === true &&
        follower !== undefined &&
        follower.streamId !== null &&
        follower.isReady;
      return { nodeId: member.nodeId, durableLsn: counts ? follower.durableLsn : null };
    });
  }

  /** Who reads this log, or will: of a member that is connected, its stream says what it is now. */
  #readers(): readonly WriteReader[] {
    const live = this.followers.filter(({ streamId }) => streamId !== null);
    return [
      ...live,
      ...this.#others().filter(({ nodeId }) => !live.some((follower) => follower.nodeId === nodeId)),
    ];
  }

  #others(): readonly Member[] {
    return this.#options.members.all.filter((member) => member.nodeId !== this.#options.nodeId);
  }

  /** Once every other member has the same list on its disk, all who are in it are known to everybody. */
  #settleMembers(): void {
    const { members, keepsMembers, logger } = this.#options;
    if (!keepsMembers() || members.all.every((member) => member.isSettled === true)) return;
    if (!this.#others().every((member) => this.#followers.get(member.nodeId)?.members === members.all)) {
      return;
    }
    // What it says is true already; should the file not be written, it is found out again.
    members
      .settle()
      .catch((error: unknown) =>
        logger.warn('the list of members could not be written', { reason: messageOf(error) }),
      );
  }

  /**
   * Who keeps this log confirms writes, so it has to be another node, and to show the chain at the end of
   * what it says it has.
   */
  #refuseImposter({ afterLsn, epochId, chain }: FollowerClaim, nodeId: string): void {
    if (nodeId === this.#options.nodeId) {
      throw new ShiplogError(
        'duplicate-node',
        `both ends are node ${nodeId}: this address leads back to the node that asks, ` +
          'or one data directory is a copy of the other',
      );
    }
    if (afterLsn > 0 && (epochId === undefined || chain === undefined)) {
      throw new ShiplogError(
        'bad-request',
        'a node names the epoch and the chain of the position that it continues from',
      );
    }
  }

  #refuseWhenClosed(): void {
    if (this.#isClosed) throw new ShiplogError('stopping', 'this node is stopping');
  }

  #refuseOtherChain({ afterLsn, chain }: FollowerClaim, { point }: WalCursor): void {
    if (chain === undefined || chain === point.chain) return;
    throw new ShiplogError(
      'chain-mismatch',
      `at LSN ${afterLsn} this node's chain is ${hex32(point.chain)}, yours is ${hex32(chain)}: ` +
        'one of the logs is damaged',
    );
  }

  /**
   * From here on the stream counts. Asks again what was asked before, since opening the cursor gave others a
   * turn.
   */
  #begin({ node, afterLsn }: WalQuery, cursor: WalCursor): LiveStream {
    const { random, wal, clock } = this.#options;
    this.#refuseWhenClosed();
    if (node !== undefined) this.knownWrites.refuseOutdated(node.writeLevel);
    if (node !== undefined) this.#admit(node.nodeId);
    const stream: LiveStream = {
      streamId: randomId(random),
      nodeId: node?.nodeId,
      writeLevel: node?.writeLevel ?? OWN_WRITE_LEVEL,
      cursor,
      ending: new AbortController(),
      dropping: new AbortController(),
      pulledMs: clock.monotonicMs(),
      isConfirmed: false,
      members: [],
      listCount: 0,
      pace: new StepPace(),
      grant: undefined,
      toldLsn: Number.NaN,
      ring: () => {},
    };
    if (node !== undefined) {
      const claim = {
        ...node,
        streamId: stream.streamId,
        afterLsn,
        ownDurableLsn: wal.end.lsn,
        nowMs: clock.monotonicMs(),
      };
      this.#followers.set(node.nodeId, connected(this.#followers.get(node.nodeId), claim));
      this.#leases.end(node.nodeId);
    }
    this.#streams.set(stream.streamId, stream);
    return stream;
  }

  /**
   * A generator that is left before its first step does not run its `finally`: leaving this does what that
   * would have done.
   */
  #bodyOf(stream: LiveStream, signal: AbortSignal | undefined): AsyncIterable<Buffer> {
    const chunks = this.#send(stream, signal);
    return {
      [Symbol.asyncIterator]: () => ({
        next: () => {
          stream.pulledMs = this.#options.clock.monotonicMs();
          return chunks.next();
        },
        return: async () => {
          await chunks.return(undefined);
          this.#forget(stream);
          await stream.cursor.close();
          return { done: true, value: undefined };
        },
      }),
    };
  }

  #judge(claim: FollowerClaim): void {
    const { wal, clusterId, logger } = this.#options;
    const history = wal.history;
    const plan = planHandshake(claim, { clusterId, history, durable: wal.end, startLsn: wal.start.lsn });
    const extra = { history: history.toJSON(), durableLsn: wal.end.lsn, clusterId };
    switch (plan.verdict) {
      case 'stream':
        return;
      case 'other-cluster':
        throw new ShiplogError(
          'other-cluster',
          `this node belongs to cluster ${clusterId}, you to ${claim.clusterId}`,
          { extra: { clusterId } },
        );
      case 'history-diverged':
        throw new ShiplogError('history-diverged', `the histories diverge after LSN ${plan.forkLsn}`, {
          extra,
        });
      case 'follower-ahead':
        logger.error(
          'a follower holds operations that this node does not have: has this node lost durable data?',
          { afterLsn: claim.afterLsn, durableLsn: wal.end.lsn },
        );
        throw new ShiplogError(
          'follower-ahead',
          `you are at LSN ${claim.afterLsn}, this node's log ends at ${wal.end.lsn}`,
          { extra },
        );
      case 'position-gone':
        throw new ShiplogError(
          'position-gone',
          `the log begins at LSN ${wal.start.lsn + 1}, asked for ${claim.afterLsn + 1}; take a snapshot`,
        );
      default:
        unreachable(plan);
    }
  }

  /** Refuses a second live stream of one node id, a cloned data directory, which must not count twice. */
  #admit(nodeId: string): void {
    const follower = this.#followers.get(nodeId);
    if (follower === undefined) this.#makeRoomForFollower();
    const live = follower?.streamId == null ? undefined : this.#streams.get(follower.streamId);
    if (follower === undefined || live === undefined || live.dropping.signal.aborted) return;
    if (this.#options.clock.monotonicMs() - follower.heardMs < 2 * LIMITS.heartbeatIntervalMs) {
      throw new ShiplogError(
        'duplicate-node',
        `node ${nodeId} has a live stream already; is its data directory a copy?`,
        { retryAfterS: 2 },
      );
    }
    live.dropping.abort(new Error('replaced by a newer stream of the same node'));
    this.#forget(live);
  }

  /** Ids are for the asking, so the records are bounded: one of a node that is away makes room. */
  #makeRoomForFollower(): void {
    if (this.#followers.size < LIMITS.membersMax) return;
    const members = new Set(this.#options.members.all.map((member) => member.nodeId));
    const away = this.followers.filter((follower) => follower.streamId === null);
    const leaving = away.find((follower) => !members.has(follower.nodeId)) ?? away[0];
    if (leaving === undefined) {
      throw new ShiplogError('overloaded', `${this.#followers.size} nodes follow this one already`);
    }
    this.#followers.delete(leaving.nodeId);
  }

  async *#send(stream: LiveStream, signal: AbortSignal | undefined): AsyncGenerator<Buffer> {
    const { wal, clock, metrics, members, logger } = this.#options;
    const { cursor } = stream;
    const gone = AbortSignal.any([
      stream.ending.signal,
      stream.dropping.signal,
      ...(signal === undefined ? [] : [signal]),
    ]);
    // Rings when there is more to send, also another list of members, and when the stream is to end.
    const notifier = new Notifier(clock);
    const ring = (): void => notifier.ring();
    const listenings = [members.onChange(ring), wal.durable.onAdvance(ring)];
    stream.ring = ring;
    gone.addEventListener('abort', ring, { once: true });
    let salt: Buffer | undefined;
    let heartbeatDueMs = 0;
    let isBetweenFrames = true;
    try {
      yield this.#hello(stream);
      while (!gone.aborted) {
        const chunk = await cursor.next();
        if (chunk !== undefined) {
          isBetweenFrames = chunk.endsFrame;
          if (salt === undefined || !salt.equals(chunk.salt)) {
            salt = chunk.salt;
            yield encodeControl({ kind: 'salt', salt: salt.toString('hex') });
          }
          // On the primary no such write was taken. A replica learns what it has when it shows it.
          if (stream.writeLevel < OWN_WRITE_LEVEL) {
            await this.#options.untilShown(chunk.throughLsn, gone);
            this.knownWrites.refuseOutdated(stream.writeLevel);
          }
          this.#noteSent(stream, chunk.throughLsn);
          metrics.streamBytesSent.increment(chunk.bytes.length);
          yield chunk.bytes;
          if (!isBetweenFrames) continue;
        }
        if (members.all !== stream.members) {
          yield encodeControl({
            kind: 'members',
            members: this.#nextList(stream),
            listCount: stream.listCount,
          });
          // Who is not in it any more is forgotten there once this node has said where it is.
          heartbeatDueMs = 0;
        }
        if (clock.monotonicMs() >= heartbeatDueMs) {
          heartbeatDueMs = clock.monotonicMs() + LIMITS.heartbeatIntervalMs;
          yield encodeControl(this.#options.heartbeat());
        }
        if (stream.grant !== undefined) {
          const { grant } = stream;
          stream.grant = undefined;
          yield encodeControl({ kind: 'lease', ...grant });
        }
        if (this.#hasToTell(stream)) {
          stream.toldLsn = this.#minAppliedLsn;
          yield encodeControl({ kind: 'everywhere', lsn: stream.toldLsn });
        }
        if (
          wal.durable.lsn > cursor.point.lsn ||
          gone.aborted ||
          members.all !== stream.members ||
          stream.grant !== undefined ||
          this.#hasToTell(stream)
        ) {
          continue;
        }
        await notifier.next(heartbeatDueMs - clock.monotonicMs());
      }
      // Within a frame the end of the connection has to say it.
      if (stream.ending.signal.aborted && isBetweenFrames) {
        yield encodeControl({ kind: 'end', reason: messageOf(stream.ending.signal.reason) });
      }
    } catch (error) {
      logger.warn('a stream ended', { nodeId: stream.nodeId, reason: messageOf(error) });
      throw error;
    } finally {
      for (const unlisten of listenings) unlisten();
      notifier.close();
      this.#forget(stream);
      await cursor.close();
    }
  }

  #hello(stream: LiveStream): Buffer {
    const { clusterId, nodeId, nodeName } = this.#options;
    return encodeControl({
      kind: 'hello',
      streamId: stream.streamId,
      clusterId,
      nodeId,
      nodeName,
      members: this.#nextList(stream),
    });
  }

  #nextList(stream: LiveStream): readonly Member[] {
    stream.members = this.#options.members.all;
    stream.listCount += 1;
    return stream.members;
  }

  #noteSent(stream: LiveStream, sentLsn: number): void {
    const follower = stream.nodeId === undefined ? undefined : this.#followers.get(stream.nodeId);
    if (follower?.streamId === stream.streamId) {
      this.#followers.set(follower.nodeId, { ...follower, sentLsn });
    }
  }

  #forget(stream: LiveStream): void {
    this.#streams.delete(stream.streamId);
    const follower = stream.nodeId === undefined ? undefined : this.#followers.get(stream.nodeId);
    if (follower?.streamId === stream.streamId) this.#followers.set(follower.nodeId, disconnected(follower));
  }

  /**
   * `POST /peer/confirm?stream=<id>`: one line of JSON per confirmation, for as long as the stream
   * lives. Every line is a sign of life.
   */
  async takeConfirmations(request: TransportRequest): Promise<TransportResponse> {
    const streamId = queryOf(request.target).get('stream') ?? '';
    const stream = this.#streams.get(streamId);
    if (stream?.nodeId === undefined) {
      throw new ShiplogError('bad-request', `there is no stream ${streamId} that takes confirmations`);
    }
    if (request.body === undefined || request.body instanceof Uint8Array) {
      throw new ShiplogError('bad-request', 'confirmations come as an endless body');
    }
    stream.isConfirmed = true;
    try {
      await this.#addMember(stream);
      // A peer that was dropped may be a half-open link, from which no end ever comes.
      await unlessAborted(
        this.#readConfirmations(stream.nodeId, stream, request.body),
        stream.dropping.signal,
      );
    } catch (error) {
      if (isDiskFull(error)) {
        throw new ShiplogError(
          'disk-full',
          `the primary has no disk space to save this replica as a member: ${error.message}`,
          { cause: error },
        );
      }
      // A connection that breaks is how most streams end.
      if (isShiplogError(error)) throw error;
    } finally {
      // The two connections live and die together.
      stream.dropping.abort(new Error('the confirmations ended'));
    }
    return { status: 204, headers: {}, body: bodyOf() };
  }

  async #readConfirmations(
    nodeId: string,
    stream: LiveStream,
    body: AsyncIterable<Uint8Array>,
  ): Promise<void> {
    const decoder = new ConfirmationDecoder();
    for await (const chunk of body) {
      for (const confirmation of decoder.push(chunk)) {
        if (stream.dropping.signal.aborted || !this.#streams.has(stream.streamId)) return;
        this.#confirm(nodeId, stream, confirmation);
      }
    }
  }

  #confirm(nodeId: string, stream: LiveStream, confirmation: Confirmation): void {
    const follower = this.#followers.get(nodeId);
    if (follower?.streamId !== stream.streamId) return;
    this.#isHeard = true;
    const { wal, clock } = this.#options;
    // What it has of another epoch than ours says nothing about our log.
    const isOurs = wal.history.find(confirmation.epochId) !== undefined || confirmation.durableLsn === 0;
    const state = {
      members: this.#savedMembers(stream, confirmation),
      ownDurableLsn: wal.end.lsn,
      nowMs: clock.monotonicMs(),
    };
    stream.pace.noteConfirmation(follower, state.nowMs);
    this.#followers.set(
      nodeId,
      confirmed(
        follower,
        isOurs ? confirmation : { ...confirmation, durableLsn: 0, appliedLsn: 0, isReady: false },
        state,
      ),
    );
    if (confirmation.table?.isSound === false && follower.table?.isSound !== false) {
      this.#options.logger.error(
        'the table of a follower is damaged: the messages of that node say why, and what to do',
        { follower: follower.name, lsn: confirmation.table.lsn },
      );
    }
    this.#settleMembers();
    if (confirmation.granted !== undefined) this.#leases.noteTaken(nodeId, confirmation.granted);
    if (confirmation.ask !== undefined) this.#grant(confirmation.ask, nodeId, stream);
    this.#noteConfirmed();
  }

  #grant(ask: number, nodeId: string, stream: LiveStream): void {
    if (ask === GIVES_BACK) {
      this.#leases.end(nodeId);
      // It waits for that: what is under way where a connection is cut gets lost.
      stream.grant = { ask, lsn: 0 };
      return stream.ring();
    }
    const counts = this.confirmedMembers.some(
      (member) => member.nodeId === nodeId && member.durableLsn !== null,
    );
    if (
      !this.#options.keepsStep() ||
      !counts ||
      !stream.pace.isSteady ||
      this.lagMs(this.#followers.get(nodeId)!) > STEP_LAG_MS_MAX
    ) {
      return;
    }
    stream.grant = { ask, lsn: this.#options.wal.end.lsn };
    this.#leases.grant(nodeId, stream.grant);
    stream.pace.noteGrant(this.#options.clock.monotonicMs());
    stream.ring();
  }

  /**
   * The list that a follower has on its disk, where it is one of this stream. Its content alone would not
   * tell: a node that was forgotten and came back makes the same list once more, and who confirmed the first
   * one need not have the last.
   */
  #savedMembers(stream: LiveStream, { listCount, membersDigest }: Confirmation): readonly Member[] | null {
    const { members } = this.#options;
    if (listCount === undefined) return membersDigest === members.digest ? members.all : null;
    return listCount === stream.listCount ? stream.members : null;
  }

  /**
   * Drops followers that have said nothing for too long: half-open links, frozen processes. And watchers who
   * read nothing.
   */
  #watchSilence(): void {
    const { clock, logger } = this.#options;
    this.#silenceTimer = clock.setTimer(LIMITS.heartbeatIntervalMs, () => {
      for (const follower of this.#followers.values()) {
        const stream = follower.streamId === null ? undefined : this.#streams.get(follower.streamId);
        if (stream === undefined || clock.monotonicMs() - follower.heardMs <= LIMITS.peerSilentMs) continue;
        logger.warn('dropping a follower that has been silent', {
          follower: follower.name,
          silentMs: LIMITS.peerSilentMs,
          ...(!stream.isConfirmed && { hint: NEVER_HEARD_HINT }),
        });
        stream.dropping.abort(new Error('the follower was silent'));
        this.#forget(stream);
      }
      for (const stream of this.#streams.values()) {
        // It holds a place in the log, and says nothing itself by which it could be judged.
        if (stream.nodeId === undefined && clock.monotonicMs() - stream.pulledMs > LIMITS.answerIdleMs) {
          stream.dropping.abort(new Error('the watcher reads nothing'));
        }
      }
      this.#forgetFormer();
      this.#warnWhereUnheard();
      if (!this.#isClosed) this.#watchSilence();
    });
  }

  /** Once, and not where all start together. */
  #warnWhereUnheard(): void {
    const { clock, logger, keepsMembers } = this.#options;
    if (!keepsMembers() || !this.isUnheard || clock.monotonicMs() - this.#begunMs < LIMITS.peerSilentMs) {
      return;
    }
    this.#begunMs = Number.POSITIVE_INFINITY;
    logger.warn(
      'this node is the primary, and no other member follows it: ' +
        'if one of them was promoted meanwhile, what is written here will be lost to the cluster',
    );
  }

  /**
   * Who was emptied comes back under another id: nobody will ever ask for what the former one needed. On a
   * replica, members that are away follow the primary. On the primary they are dropped by others: see
   * `Failover`.
   */
  #forgetFormer(): void {
    const { members, keepsMembers } = this.#options;
    for (const { nodeId, name, url } of this.followers) {
      if (members.all.some((member) => member.nodeId === nodeId)) {
        if (!keepsMembers()) this.forget(nodeId);
      } else if (
        this.followers.some(
          (other) =>
            other.nodeId !== nodeId && other.streamId !== null && other.name === name && other.url === url,
        )
      ) {
        this.forget(nodeId);
      }
    }
  }

  /** Milliseconds for which a follower has lacked something. */
  lagMs(follower: Follower): number {
    return lagMs(follower, {
      ownDurableLsn: this.#options.wal.end.lsn,
      nowMs: this.#options.clock.monotonicMs(),
    });
  }

  /** Ends all streams with an end frame, and for good. */
  close(reason: string): void {
    this.#isClosed = true;
    this.#silenceTimer?.cancel();
    this.#leases.close();
    for (const stream of this.#streams.values()) stream.ending.abort(new Error(reason));
  }

  /** Drops what is left of the streams. */
  drop(): void {
    assert(this.#isClosed, 'streams are asked to end before they are dropped');
    for (const stream of this.#streams.values()) stream.dropping.abort(new Error('this node is stopping'));
  }
}

interface WalQuery extends FollowerClaim {
  readonly node:
    | { readonly nodeId: string; readonly name: string; readonly url: string; readonly writeLevel: number }
    | undefined;
}

const KNOWN_PARAMETERS = new Set(['after', 'epoch', 'chain', 'cluster', 'node', 'name', 'advertise']);

function parseQuery({ target, headers }: TransportRequest): WalQuery {
  const parameters = queryOf(target);
  for (const name of parameters.keys()) {
    if (!KNOWN_PARAMETERS.has(name)) {
      throw new ShiplogError(
        'unknown-parameter',
        `/wal does not know the parameter ${name}; it takes ${[...KNOWN_PARAMETERS].join(', ')}`,
      );
    }
  }
  const text = (
    name: string,
    pattern: RegExp,
    expected = `what matches ${pattern.source}`,
  ): string | undefined => {
    const value = parameters.get(name) ?? undefined;
    if (value !== undefined && !pattern.test(value)) {
      throw new ShiplogError('bad-request', `${name} is ${JSON.stringify(value)}, expected ${expected}`);
    }
    return value;
  };
  const nodeId = text('node', ID);
  const chain = text('chain', /^[0-9a-f]{8}$/);
  return {
    afterLsn: Number(text('after', /^\d{1,15}$/, 'an LSN: the number after the dash of a position') ?? '0'),
    epochId: text('epoch', ID),
    chain: chain === undefined ? undefined : Number.parseInt(chain, 16),
    clusterId: text('cluster', ID),
    node:
      nodeId === undefined
        ? undefined
        : {
            nodeId,
            name: text('name', MEMBER_NAME) ?? nodeId.slice(0, 8),
            url: text('advertise', MEMBER_URL) ?? '',
            writeLevel: writeLevelIn(headers) ?? FIRST_WRITE_LEVEL,
          },
  };
}
