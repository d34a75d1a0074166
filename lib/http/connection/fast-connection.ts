/**
 * Serves one connection on the fast path, and responds in request order. At a request that is no data call, it
 * answers the earlier ones and then passes the connection to node:http.
 *
 * To bound memory, it pauses its input while the client reads no responses, or `PENDING_MAX` are unanswered.
 */
import type { Socket } from 'node:net';
import type { BodyReservation } from '../../base/body-budget.ts';
import type { SpareMemory } from '../../base/spare-memory.ts';
import { SocketOutlet } from '../../env/network/socket-outlet.ts';
import type { AccessGuard } from '../access/access-guard.ts';
import type { AnswerBuffer } from '../answer/answer-buffer.ts';
import type { DataAnswer } from '../answer/data-answer.ts';
import type { DataRequest, Requester } from '../data/data-request.ts';
import type { GatheredReads } from '../data/gathered-reads.ts';
import { type KnownHeads, RequestReader, type Start } from './request-reader.ts';
import type { FastPathHost } from './fast-path-host.ts';
import type { FallbackReason } from './fallback-reasons.ts';
import { destroyAfter } from './lingering-close.ts';
import type { InputBuffer } from './node-insides.ts';

export const PENDING_MAX = 256;
/** If a request head arrives in more chunks than this, the connection is passed to node:http. */
const HEAD_CHUNKS_MAX = 16;
/** Added to the announced keep-alive timeout, as node:http does, for a request that is still in transit. */
const KEEP_ALIVE_EXTRA_MS = 1_000;
/**
 * How long a closing connection stays open, so that a client that is still sending can read its last
 * responses.
 */
const LINGER_MS = 1_000;

/** What a connection needs from the `FastPath` that owns it: shared buffers, and callbacks for its events. */
export interface ConnectionOwner {
  readonly host: FastPathHost;
  readonly input: InputBuffer;
  readonly answers: AnswerBuffer;
  readonly reads: GatheredReads;
  readonly spare: SpareMemory;
  readonly starts: readonly Start[];
  readonly heads: KnownHeads;
  noteRequest(): void;
  noteAnswer(): void;
  noteGone(connection: FastConnection, pending: number): void;
  fallBack(
    connection: FastConnection,
    socket: Socket,
    state: { reason: FallbackReason; rest: Buffer; hasEnded: boolean },
  ): void;
}

export class FastConnection implements Requester {
  readonly address: string | null;
  readonly access: () => AccessGuard;
  readonly #socket: Socket;
  readonly #path: ConnectionOwner;
  readonly #host: FastPathHost;
  readonly #reader: RequestReader;
  /** Detaches the socket from the shared read buffer, so that its input comes as `data` events again. */
  readonly #endInput: () => void;
  readonly #outlet: SocketOutlet;
  /** The bytes that were received but not yet consumed as requests. */
  #rest: Buffer = EMPTY;
  #restChunks = 0;
  /** If a request arrives in several chunks, this buffer collects them. It has room for the whole request. */
  #memory: Buffer | undefined;
  /** The size of the request that is still arriving, if there is one. It is 0 until the head is complete. */
  #wantedBytes: number | undefined;
  /** The partly received request whose body has already been reserved in the memory budget. */
  #reservedFor: DataRequest | undefined;
  /** The requests whose responses have not been sent yet, in order of arrival. */
  readonly #pending: DataRequest[] = [];
  /** The memory reserved for large responses. It stays reserved until the kernel has taken their bytes. */
  readonly #largeAnswers: BodyReservation[] = [];
  #isProceedPlanned = false;
  /** If set, the connection goes to node:http for this reason, once all earlier requests are answered. */
  #fallbackReason: FallbackReason | undefined;
  /** The connection has stopped reading, and ends when all received requests are answered. */
  #isClosing = false;
  /** The connection has accepted its last request, and drops any further input. */
  #isDiscardingInput = false;
  /** The connection has sent its last response. */
  #isEnding = false;
  /** The client has closed its sending side. */
  #hasEnded = false;
  #isGone = false;
  readonly #goneListeners = new Set<() => void>();
  #hasSentData: boolean;
  #wasActive = false;
  #wasPartial = false;
  #idleSinceMs: number;
  #hasWriteTimeout = false;

  /** @param hasSentData whether the client has already sent requests on this connection. */
  constructor(socket: Socket, path: ConnectionOwner, nowMs: number, hasSentData: boolean) {
    this.address = socket.remoteAddress ?? null;
    this.access = path.host.access;
    this.#socket = socket;
    this.#path = path;
    this.#host = path.host;
    this.#reader = new RequestReader(
      path.starts,
      path.host.limits.headBytesMax,
      this,
      path.host.guard,
      path.heads,
    );
    this.#idleSinceMs = nowMs;
    this.#hasSentData = hasSentData;
    this.#outlet = new SocketOutlet(socket, this.#onDrain);
    for (const [event, listener] of this.#listeners()) socket.on(event, listener);
    this.#endInput = path.input.open(socket, this.#onData);
  }

  /** A half-close counts too, as in node:http. A request that has not started is then dropped. */
  get isGone(): boolean {
    return this.#isGone || this.#hasEnded;
  }

  onGone(listener: () => void): () => void {
    this.#goneListeners.add(listener);
    return () => this.#goneListeners.delete(listener);
  }

  /**
   * Checks the timeouts. Only these calls notice activity, so a timeout may fire late, but never early.
   * @returns true if the connection was closed or passed to node:http.
   */
  tick(nowMs: number): boolean {
    const isPartial = this.#wantedBytes !== undefined;
    const isStuck = isPartial && this.#wasPartial && !this.#wasActive;
    this.#wasPartial = isPartial;
    this.#setWriteTimeout(this.#outlet.isBusy);
    if (this.#wasActive || this.#isBusy() || this.#outlet.isBusy) {
      this.#wasActive = false;
      this.#idleSinceMs = nowMs;
      return false;
    }
    if (isStuck) {
      // The client has stalled within a request. The timeouts of node:http for heads and bodies take over.
      this.#requestFallback('slow');
      return true;
    }
    if (isPartial || nowMs - this.#idleSinceMs < this.#timeoutMs) return false;
    this.#socket.destroy();
    return true;
  }

  /** Answers the requests received so far, then closes the connection. */
  close(): void {
    this.#isClosing = true;
    this.#socket.pause();
    // Unsent responses already say `keep-alive`, so the client may send more. node:http answers that, and closes.
    if (this.#outlet.isBusy && !this.#isDiscardingInput) this.#requestFallback('closing');
    else this.#proceed();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  #isBusy(): boolean {
    return this.#pending.length > 0;
  }

  /** Returns whether input has to wait, as a pipelined request does for an earlier one. */
  #hasBlockedInput(): boolean {
    return this.#rest.length > 0 && this.#wantedBytes === undefined;
  }

  /** The idle timeout: that of keep-alive, or that of a head if the client has sent nothing yet. */
  get #timeoutMs(): number {
    const { headersTimeoutMs, keepAliveTimeoutMs } = this.#host.limits;
    return this.#hasSentData ? keepAliveTimeoutMs + KEEP_ALIVE_EXTRA_MS : headersTimeoutMs;
  }

  /** Starts the requests in `chunk`, which may be overwritten afterwards. Responses leave at the end of the turn. */
  readonly #onData = (chunk: Buffer): void => {
    if (this.#isDiscardingInput) return;
    this.#hasSentData = true;
    this.#wantedBytes = undefined;
    this.#restChunks += 1;
    const bytes = this.#rest.length === 0 ? chunk : this.#joined(chunk);
    const rest = this.#mayTake() ? this.#takeRequests(bytes) : bytes;
    this.#keep(rest, bytes !== chunk);
    if (this.#hasBlockedInput() || this.#fallbackReason !== undefined) this.#proceed();
  };

  /** Appends `chunk` to the unconsumed input. A request of known size gets one buffer, so each chunk is copied once. */
  #joined(chunk: Buffer): Buffer {
    const length = this.#rest.length + chunk.length;
    if (this.#memory === undefined || length > this.#memory.length) return Buffer.concat([this.#rest, chunk]);
    chunk.copy(this.#memory, this.#rest.length);
    return this.#memory.subarray(0, length);
  }

  /**
   * Stores input that has to wait.
   * @param isOwn true if nothing will overwrite `rest`, so that it needs no copy.
   */
  #keep(rest: Buffer, isOwn: boolean): void {
    const wantedBytes = this.#wantedBytes ?? 0;
    if (
      this.#memory !== undefined &&
      rest.buffer === this.#memory.buffer &&
      rest.byteOffset === 0 &&
      wantedBytes <= this.#memory.length
    ) {
      this.#rest = rest;
      return;
    }
    if (this.#memory !== undefined && rest.length === 0) this.#path.spare.give(this.#memory);
    this.#memory = wantedBytes > rest.length ? this.#path.spare.take(wantedBytes) : undefined;
    if (this.#memory !== undefined) rest.copy(this.#memory);
    this.#rest =
      this.#memory?.subarray(0, rest.length) ?? (isOwn || rest.length === 0 ? rest : Buffer.from(rest));
  }

  readonly #onEnd = (): void => {
    if (this.#isEnding) return this.#socket.destroySoon();
    this.#proceed();
    this.#hasEnded = true;
    this.#notifyGone();
    if (this.#rest.length > 0) this.#requestFallback('half-closed');
    else this.close();
  };

  readonly #onDrain = (): void => {
    this.#releaseLargeAnswers();
    this.#proceed();
  };

  readonly #onWriteTimeout = (): void => {
    this.#host.pacedClock.inTurn(() => {
      if (!this.#isGone && this.#outlet.isBusy) this.#socket.destroy();
    });
  };

  readonly #onError = (): void => void this.#socket.destroy();

  readonly #onClose = (): void => {
    this.#isGone = true;
    this.#rest = EMPTY;
    this.#memory = undefined;
    this.#releaseBody(this.#reservedFor);
    this.#releaseLargeAnswers();
    this.#path.noteGone(this, this.#pending.length);
    this.#notifyGone();
  };

  #notifyGone(): void {
    for (const listener of this.#goneListeners) listener();
    this.#goneListeners.clear();
  }

  #listeners(): readonly (readonly [event: string, listener: (chunk: Buffer) => void])[] {
    return [
      ['data', this.#onData],
      ['end', this.#onEnd],
      ['drain', this.#onDrain],
      ['timeout', this.#onWriteTimeout],
      ['error', this.#onError],
      ['close', this.#onClose],
    ];
  }

  /** The timeout disconnects a client that does not read. It starts over whenever the client accepts bytes. */
  #setWriteTimeout(isEnabled: boolean): void {
    if (isEnabled === this.#hasWriteTimeout) return;
    this.#hasWriteTimeout = isEnabled;
    this.#socket.setTimeout(isEnabled ? this.#host.limits.answerIdleMs : 0);
  }

  #requestFallback(reason: FallbackReason): void {
    this.#fallbackReason ??= reason;
    this.#proceed();
  }

  /** Starts the waiting requests, and then resumes, pauses, closes or hands over the connection. */
  #proceed(): void {
    if (this.#isGone || this.#isEnding || this.#socket.destroyed) return;
    this.#path.reads.execute();
    if (this.#hasBlockedInput() && this.#mayTake()) this.#keep(this.#takeRequests(this.#rest), true);
    if (this.#isClosing || this.#fallbackReason !== undefined) this.#path.answers.flush();
    if (this.#isClosing && !this.#isBusy() && this.#rest.length > 0) this.#fallbackReason ??= 'closing';
    if (this.#fallbackReason !== undefined) {
      if (this.#isBusy() || this.#outlet.isBusy) this.#socket.pause();
      else this.#fallBack(this.#fallbackReason);
    } else if (this.#isClosing) {
      if (!this.#isBusy()) this.#end();
    } else if (this.#outlet.isBusy || this.#hasBlockedInput()) {
      this.#socket.pause();
    } else if (this.#socket.isPaused()) {
      this.#socket.resume();
    }
  }

  /** A paused socket may have unread input, so it closes in stages (see lingering-close.ts). */
  #end(): void {
    if (!this.#socket.isPaused() || this.#hasEnded) return this.#socket.destroySoon();
    this.#isDiscardingInput = this.#isEnding = true;
    // If the client never reads the remaining responses, `answerIdleMs` disconnects it.
    this.#socket.end(() => destroyAfter(this.#socket, this.#host.pacedClock, LINGER_MS));
    this.#socket.resume();
  }

  #mayTake(): boolean {
    return this.#fallbackReason === undefined && this.#pending.length < PENDING_MAX && !this.#outlet.isBusy;
  }

  /** Accepts as many requests as possible, and returns the unconsumed bytes. */
  #takeRequests(bytes: Buffer): Buffer {
    let index = 0;
    do {
      const endIndex = this.#takeRequest(bytes, index);
      if (endIndex === undefined) break;
      index = endIndex;
    } while (index < bytes.length && this.#mayTake());
    if (index === 0) return bytes;
    this.#wasActive = true;
    this.#restChunks = index === bytes.length ? 0 : 1;
    return index === bytes.length ? EMPTY : bytes.subarray(index);
  }

  /** Returns the request's end, or undefined if it is incomplete, has to wait, or goes to node:http. */
  #takeRequest(bytes: Buffer, index: number): number | undefined {
    const request = this.#reader.next(bytes, index);
    if (request === 'partial') {
      this.#wantedBytes = 0;
      if (this.#restChunks > HEAD_CHUNKS_MAX) this.#fallbackReason = 'slow';
      return undefined;
    }
    if (typeof request === 'string') {
      this.#fallbackReason = request;
      return undefined;
    }
    const { calls, isFull } = this.#host;
    // A pipelined request waits, so that it sees the effects of earlier ones. Plain sets commit in order anyway.
    if (this.#isBusy() && !(this.#pending.at(-1)!.isQueued && calls.mayQueue(request))) return undefined;
    const isWhole = request.end <= bytes.length;
    this.#fallbackReason = isFull() ? 'overload' : this.#reserve(request) ? undefined : 'memory';
    // node:http can refuse a request without waiting for the rest of its body.
    if (!isWhole && !calls.takesBody(request)) this.#fallbackReason ??= 'refused';
    if (this.#fallbackReason !== undefined) return undefined;
    if (!isWhole) {
      this.#wantedBytes = request.end - index;
      return undefined;
    }
    if (request.head.isLast) this.#isDiscardingInput = this.#isClosing = true;
    this.#reservedFor = undefined;
    this.#pending.push(request);
    this.#path.noteRequest();
    // A `/get` that is not pipelined waits for the end of the turn, because keys are looked up faster together.
    // A delayed write could miss the sync that the turn's writes share.
    if (
      request.head.route === '/get/' &&
      this.#rest.length === 0 &&
      index === 0 &&
      request.end === bytes.length
    ) {
      this.#path.reads.add(request);
    } else {
      calls.execute(request);
    }
    return request.end;
  }

  /** Reserves memory for the whole body, arrived or not. Returns false if the budget has no room. */
  #reserve(request: DataRequest): boolean {
    if (request.bodyBytes === 0 || this.#reservedFor !== undefined) return true;
    if (this.#host.calls.budgetOf(request.call).take(request.bodyBytes)) this.#reservedFor = request;
    return this.#reservedFor !== undefined;
  }

  #releaseBody(request: DataRequest | undefined): void {
    if (request !== undefined && request.bodyBytes > 0) {
      this.#host.calls.budgetOf(request.call).take(-request.bodyBytes);
    }
  }

  /**
   * Sends the response after all earlier ones. It waits without a copy, which is safe because only responses to
   * writes wait, and only those to reads use a reused buffer.
   */
  onAnswer(request: DataRequest, answer: DataAnswer | undefined): void {
    // The body stays in memory until now, even if the client has disconnected.
    this.#releaseBody(request);
    if (this.#isGone) return answer?.memory?.release();
    // An undefined `answer` means that the request was dropped because its client left. Close the socket.
    if (answer === undefined) return void this.#socket.destroy();
    request.answer = answer;
    while (this.#isBusy() && this.#pending[0]!.answer !== undefined) {
      this.#send(this.#pending.length === 1 ? this.#pending.pop()! : this.#pending.shift()!);
    }
    if (this.#isProceedPlanned || !(this.#isClosing || this.#socket.isPaused())) return;
    this.#isProceedPlanned = true;
    this.#host.clock.defer(() => {
      this.#isProceedPlanned = false;
      this.#proceed();
    });
  }

  #send({ answer, head }: DataRequest): void {
    this.#path.noteAnswer();
    this.#path.answers.add(
      this.#outlet,
      answer!,
      head.method !== 'HEAD',
      head.isLast || (this.#isClosing && !this.#isBusy() && this.#rest.length === 0),
    );
    if (answer!.memory === undefined) return;
    this.#largeAnswers.push(answer!.memory);
    if (!this.#outlet.isBusy) this.#releaseLargeAnswers();
  }

  #releaseLargeAnswers(): void {
    for (const memory of this.#largeAnswers.splice(0)) memory.release();
  }

  #fallBack(reason: FallbackReason): void {
    this.#isGone = true;
    this.#releaseBody(this.#reservedFor);
    this.#releaseLargeAnswers();
    this.#setWriteTimeout(false);
    this.#endInput();
    for (const [event, listener] of this.#listeners()) this.#socket.off(event, listener);
    this.#path.fallBack(this, this.#socket, { reason, rest: this.#rest, hasEnded: this.#hasEnded });
  }
}

const EMPTY = Buffer.alloc(0);
