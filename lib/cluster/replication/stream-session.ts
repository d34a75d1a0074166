import type { AckBound } from '../../protocol/ack-bound.ts';
import { type EpochRef, isWithinReach } from '../../protocol/epoch-history.ts';
import { ShiplogError, isDiskFull, isShiplogError } from '../../base/errors.ts';
import { KIB, LIMITS } from '../../base/limits.ts';
import { nextTurn, sleep } from '../../env/time/clock.ts';
import type { TransportResponse } from '../../env/network/transport.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Metrics } from '../../env/observe/metrics.ts';
import type { PrimarySync } from '../../storage/wal/unsynced-group.ts';
import type { FrameSource } from '../../storage/wal/wal.ts';
import { type ControlFrame, type HelloFrame, StreamDecoder, type StreamRecord } from './stream-protocol.ts';
import { ConfirmationSender, type ConfirmationSenderOptions } from './confirmation-sender.ts';
import { EarlyGroup } from './early-group.ts';
import type { LogSink } from './log-sink.ts';
import { type ReceivedFrame, receivedFrame } from './received-frame.ts';
import type { SilenceTimer } from './silence-timer.ts';
import { renewedBytesOf } from '../../protocol/renewal.ts';

export interface StreamSessionOptions extends ConfirmationSenderOptions {
  readonly logger: Logger;
  readonly metrics: Metrics;
}

/** The session stops reading the stream while more than this many received bytes wait to be committed. */
const PENDING_BYTES_MAX = LIMITS.groupBytesMax;
/**
 * A replica counts as busy if it serves at least this many reads within two turns of the event loop. A busy
 * replica briefly stops reading the log stream, so that more frames share one disk sync.
 */
const BUSY_READS = 8;
const PAUSE_MS = 8;
/**
 * A replica that is busy with reads may pause the log stream only if the last network chunk was smaller than
 * this size. A larger chunk means that the replica is catching up, and a pause would slow it down.
 */
const SMALL_CHUNK_BYTES = 16 * KIB;

/** The frames of one commit. Only an early group has a `primarySync`. */
interface Group {
  readonly frames: readonly FrameSource[];
  readonly primarySync?: PrimarySync;
}

/** Wraps an error of this node's own storage, which reconnecting cannot fix. */
export class SinkFailure extends Error {}

/** Handles one connection to the upstream: decodes the log stream, and commits its frames in groups. */
export class StreamSession {
  readonly confirmations: ConfirmationSender;
  readonly #options: StreamSessionOptions;
  readonly #response: TransportResponse;
  readonly #connection: AbortController;
  readonly #silence: SilenceTimer;
  readonly #onControl: (control: ControlFrame) => void;
  readonly #onProgress: () => void;
  #streamId: string | undefined;
  #ackBound: AckBound | undefined;
  #pending: FrameSource[] = [];
  /**
   * The memory held by the log frames that are received but not committed yet. It counts whole network
   * chunks, because a frame is a slice of a chunk and keeps all of it from being freed.
   */
  #pendingBytes = 0;
  /** The size of the values that the pending frames renew. A commit loads them all into memory. */
  #renewedBytes = 0;
  #lastChunk: ArrayBufferLike | undefined;
  /** True if writes on the primary may be waiting for replicas, according to the primary's last heartbeat. */
  #isAwaited = true;
  #hasPaused = false;
  /** The group after the pending frames, until the primary announces that it has synced it. */
  #early: EarlyGroup | undefined;
  /** True while the session reads nothing, because too many frames are pending. */
  #isDraining = false;
  #isCommitting = false;
  #committing: Promise<void> = Promise.resolve();
  #sinkError: SinkFailure | ShiplogError | undefined;
  /** The reason why this node has stopped reading the stream. For example, the disk may be full. */
  stallReason: string | undefined;

  constructor(
    options: StreamSessionOptions,
    response: TransportResponse,
    connection: AbortController,
    silence: SilenceTimer,
    onControl: (control: ControlFrame) => void,
    onProgress: () => void,
  ) {
    this.#options = options;
    this.confirmations = new ConfirmationSender(options, connection);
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
        this.#silence.noteData();
        this.#options.metrics.streamBytesReceived.increment(bytes.length);
        const chunk = Buffer.isBuffer(bytes)
          ? bytes
          : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
        for (const record of decoder.push(chunk)) {
          this.#handleRecord(record);
          if (this.#renewedBytes <= PENDING_BYTES_MAX) continue;
          this.#startCommitting();
          await this.#drain();
          if (this.#sinkError !== undefined) throw this.#sinkError;
        }
        this.#startCommitting();
        if (this.#pendingBytes > PENDING_BYTES_MAX) await this.#drain();
        if (this.#sinkError !== undefined) throw this.#sinkError;
        if (bytes.length < SMALL_CHUNK_BYTES && !this.#isAwaited) await this.#pauseIfBusy();
      }
    } finally {
      this.#early?.primarySync.resolve(false);
      this.#early = undefined;
      // Commit every other complete frame, even if the connection broke right after the frame arrived.
      while (this.#isCommitting) await this.#committing;
      this.confirmations.close();
    }
    if (this.#sinkError !== undefined) throw this.#sinkError;
    throw new ShiplogError('peer-protocol', 'the stream ended without an end frame');
  }

  async #drain(): Promise<void> {
    this.#isDraining = true;
    while (Math.max(this.#pendingBytes, this.#renewedBytes) > PENDING_BYTES_MAX && this.#isCommitting) {
      await this.#committing;
    }
    this.#isDraining = false;
  }

  #handleRecord(record: StreamRecord): void {
    if (record.type === 'control' && record.control.kind === 'hello') {
      return this.#handleHello(record.control);
    }
    // The stream must begin with a `hello` message, which says which cluster the sender belongs to. Nothing
    // is trusted before that.
    if (this.#streamId === undefined) {
      throw new ShiplogError('peer-protocol', 'the peer did not say hello first');
    }
    if (record.type === 'control') return this.#handleControl(record.control);
    const frame = receivedFrame(record);
    if (frame.control?.kind === 'epoch-begin') refuseOutOfReach(frame.control.epoch, this.#options.sink);
    if (this.#early === undefined) this.#addPending(frame);
    else this.#early.add(frame);
  }

  #addPending(frame: ReceivedFrame): void {
    const { bytes } = frame;
    this.#pending.push(frame);
    this.#renewedBytes += renewedBytesOf(bytes.subarray(-frame.header.payloadBytes));
    if (bytes.buffer === this.#lastChunk) return;
    this.#lastChunk = bytes.buffer;
    this.#pendingBytes += bytes.buffer.byteLength;
  }

  #handleControl(control: ControlFrame): void {
    if (control.kind === 'heartbeat') {
      this.#isAwaited = control.isAwaited !== false;
      this.confirmations.noteHeartbeat(control);
    }
    if (control.kind === 'ack-bound') this.#ackBound = control.bound ?? undefined;
    if (control.kind === 'early') this.#beginEarly(control.lsn);
    if (control.kind === 'synced') this.#noteSynced(control.lsn);
    if (control.kind === 'lease') this.confirmations.noteGrant(control);
    if (control.kind === 'everywhere') this.confirmations.minAppliedLsn = control.lsn;
    this.#onControl(control);
    // Set `listCount`, the sequence number of the new member list, after the call to `#onControl`. That call
    // marks the member list as unsaved and starts to save it. If the number were set first, this replica
    // could tell the primary that the new list is on disk when only the old list is.
    if (control.kind === 'members') this.confirmations.listCount = control.listCount;
  }

  #beginEarly(throughLsn: number): void {
    if (this.#options.sink.takesEarly !== true || this.#early !== undefined) {
      throw new ShiplogError('peer-protocol', 'the peer sent an early group that this node did not expect');
    }
    this.#early = new EarlyGroup(throughLsn);
  }

  #noteSynced(lsn: number): void {
    const early = this.#early;
    if (early?.throughLsn !== lsn) return;
    this.#early = undefined;
    early.primarySync.resolve(true);
    for (const frame of early.takeFrames()) this.#addPending(frame);
  }

  /**
   * Handles the stream's opening message, and starts reporting this replica's progress to the sender. If a
   * proxy delivers the message twice, the duplicate is ignored.
   */
  #handleHello(hello: HelloFrame): void {
    if (hello.streamId === this.#streamId) return;
    if (this.#streamId !== undefined) {
      throw new ShiplogError('peer-protocol', 'the peer began another stream in the middle of one');
    }
    this.#onControl(hello);
    this.confirmations.listCount = 1;
    this.#streamId = hello.streamId;
    void this.confirmations.run(hello);
  }

  get #hasGroupToCommit(): boolean {
    if (this.#sinkError !== undefined) return false;
    // The commit of an early group waits for a message, so it must not begin while the session reads nothing.
    return this.#pending.length > 0 || (this.#early?.isReady === true && !this.#isDraining);
  }

  #startCommitting(): void {
    if (this.#isCommitting || !this.#hasGroupToCommit) return;
    this.#isCommitting = true;
    this.#committing = this.#commitAll();
  }

  /**
   * Commits the pending frames in groups, until no frame is left. The frames that arrive while one group is
   * being synced form the next group.
   *
   * A group that a full disk refuses is retried for as long as the connection lives. Meanwhile the primary
   * retains the unread part of the log.
   */
  async #commitAll(): Promise<void> {
    const { sink, clock } = this.#options;
    let refused: Group | undefined;
    while (refused !== undefined || this.#hasGroupToCommit) {
      const group: Group = refused ?? this.#takeGroup();
      refused = undefined;
      try {
        await sink.commit(group.frames, this.#ackBound, group.primarySync);
        this.stallReason = undefined;
        this.#onProgress();
        this.confirmations.confirm();
      } catch (error) {
        if (isDiskFull(error) && !this.#connection.signal.aborted) {
          refused = group;
          this.#noteDiskFull(error);
          await sleep(clock, LIMITS.diskFullRetryMs);
        } else {
          this.#fail(error);
        }
      }
    }
    // No `await` may come between the loop and this line, or a frame that arrives then would start no commit.
    this.#isCommitting = false;
  }

  #takeGroup(): Group {
    // An early group is committed alone, so that the frames before it never wait for the primary's disk.
    if (this.#early !== undefined && this.#pending.length === 0) {
      return { frames: this.#early.takeFrames(), primarySync: this.#early.primarySync.promise };
    }
    const frames = this.#pending;
    this.#pending = [];
    this.#pendingBytes = 0;
    this.#renewedBytes = 0;
    return { frames };
  }

  #noteDiskFull(error: ShiplogError): void {
    if (this.stallReason === undefined) {
      this.#options.logger.warn('no disk space for the log; the stream waits', {
        retryMs: LIMITS.diskFullRetryMs,
      });
    }
    this.stallReason = error.message;
  }

  #fail(error: unknown): void {
    const isPeersFault =
      isShiplogError(error) && ['peer-protocol', 'history-diverged', 'disk-full'].includes(error.code);
    this.#sinkError = isPeersFault ? error : new SinkFailure('the sink failed', { cause: error });
    this.#connection.abort(this.#sinkError);
  }

  /**
   * Pauses the log stream for a few milliseconds if this node is busy with reads, so that several log frames
   * share one commit. That leaves more time for reads, since one commit costs as much as about thirty reads.
   *
   * There is no pause if a client is waiting for replication, either on the primary or on this node.
   */
  async #pauseIfBusy(): Promise<void> {
    const { clock, sink } = this.#options;
    // Do not pause if the previous call paused. The data that arrived during that pause has been delayed once
    // already.
    const hasPaused = this.#hasPaused;
    this.#hasPaused = false;
    if (hasPaused || sink.isAwaited) return;
    const readsBefore = sink.readCount;
    await nextTurn(clock);
    await nextTurn(clock);
    if (sink.readCount - readsBefore < BUSY_READS) return;
    await sleep(clock, PAUSE_MS);
    this.#hasPaused = true;
  }
}

/**
 * Throws if a peer's epoch number is implausibly far above this node's. Call this before storing the number.
 * A new primary needs a higher epoch number than any before, so a forged number near the maximum would make
 * failover impossible.
 */
export function refuseOutOfReach({ number }: EpochRef, { history }: LogSink): void {
  const known = history.current?.number ?? 0;
  if (!isWithinReach(number, known)) {
    throw new ShiplogError(
      'peer-protocol',
      `the peer speaks of epoch ${number}, this log is in epoch ${known}`,
    );
  }
}
