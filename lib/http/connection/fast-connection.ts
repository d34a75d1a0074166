/**
 * Serves one client connection directly from its socket, without node:http and Koa (the "fast path").
 *
 * This class handles data requests such as `/get` and `/set`, and responds in request order. When any other
 * request arrives, the class answers all earlier requests and then passes the connection to node:http.
 *
 * To bound memory use, the connection pauses its input in two cases:
 * - The client is not reading the responses.
 * - `PENDING_MAX` requests are unanswered.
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
/**
 * The extra time that an idle connection stays open after the timeout in the Keep-Alive header. A request
 * sent just before the timeout may still be in transit. node:http waits extra time too.
 */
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
  /**
   * Detaches the socket from the read buffer that all connections share. After this call, the socket delivers
   * its input through ordinary `data` events again.
   */
  readonly #endInput: () => void;
  readonly #outlet: SocketOutlet;
  /** The bytes that were received but not yet consumed as requests. */
  #rest: Buffer = EMPTY;
  #restChunks = 0;
  /** If a request arrives in several chunks, this buffer collects them. It has room for the whole request. */
  #memory: Buffer | undefined;
  /**
   * The total size of the request that is still arriving:
   * - undefined if there is no such request;
   * - 0 if its head is incomplete, so that its size is not known yet.
   */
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

  /**
   * True if the client has disconnected or has closed its sending side. node:http also treats these two cases
   * alike. When the client is gone, any request that has not started yet is dropped.
   */
  get isGone(): boolean {
    return this.#isGone || this.#hasEnded;
  }

  onGone(listener: () => void): () => void {
    this.#goneListeners.add(listener);
    return () => this.#goneListeners.delete(listener);
  }

  /**
   * Checks the connection's timeouts. `FastPath` calls this periodically. Activity is noticed only during
   * these calls, so a timeout may fire late, but never early.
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
      // The client has stalled in the middle of a request. Hand the connection to node:http, so that the
      // usual timeouts for heads and bodies apply.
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
    // If responses are still waiting to be sent, pass the connection to node:http. Those responses
    // already say `Connection: keep-alive`, so the client may send more requests. node:http answers any such
    // requests and then closes the connection.
    if (this.#outlet.isBusy && !this.#isDiscardingInput) this.#requestFallback('closing');
    else this.#proceed();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  #isBusy(): boolean {
    return this.#pending.length > 0;
  }

  /**
   * Returns whether the connection has received input that it can't process yet, for example a pipelined
   * request that must wait for an earlier one.
   */
  #hasBlockedInput(): boolean {
    return this.#rest.length > 0 && this.#wantedBytes === undefined;
  }

  /**
   * How long the connection may stay idle. It is the keep-alive timeout, or the timeout for request headers
   * if the client has not sent anything yet.
   */
  get #timeoutMs(): number {
    const { headersTimeoutMs, keepAliveTimeoutMs } = this.#host.limits;
    return this.#hasSentData ? keepAliveTimeoutMs + KEEP_ALIVE_EXTRA_MS : headersTimeoutMs;
  }

  /**
   * Parses received bytes into requests, and starts executing the requests. Responses are sent at the end of
   * the event-loop turn. `chunk` may be overwritten after this function returns.
   */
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

  /**
   * Appends `chunk` to the input that is not consumed yet, and returns the result. If the request's size is
   * known, the chunks are collected in one buffer of that size, so that each is copied only once.
   */
  #joined(chunk: Buffer): Buffer {
    const length = this.#rest.length + chunk.length;
    if (this.#memory === undefined || length > this.#memory.length) return Buffer.concat([this.#rest, chunk]);
    chunk.copy(this.#memory, this.#rest.length);
    return this.#memory.subarray(0, length);
  }

  /**
   * Stores `rest`, the received bytes that can't be processed yet, until the connection can continue.
   * @param isOwn true if nothing will overwrite `rest` after this call. It can then be kept without a copy.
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

  /**
   * Enables or disables the write timeout, which disconnects a client that does not read its responses. The
   * timeout starts over whenever the client accepts any bytes.
   */
  #setWriteTimeout(isEnabled: boolean): void {
    if (isEnabled === this.#hasWriteTimeout) return;
    this.#hasWriteTimeout = isEnabled;
    this.#socket.setTimeout(isEnabled ? this.#host.limits.answerIdleMs : 0);
  }

  #requestFallback(reason: FallbackReason): void {
    this.#fallbackReason ??= reason;
    this.#proceed();
  }

  /**
   * Starts the requests that were waiting, and then decides what the connection does next. It may resume
   * reading, pause, close, or be passed to node:http.
   */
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

  /**
   * Closes the connection. A paused socket may have unread input. Closing it at once would cause a TCP reset,
   * and the client could lose its last responses. So a paused socket closes in stages (see
   * lingering-close.ts).
   */
  #end(): void {
    if (!this.#socket.isPaused() || this.#hasEnded) return this.#socket.destroySoon();
    this.#isDiscardingInput = this.#isEnding = true;
    // Send the remaining responses, wait `LINGER_MS`, and then destroy the socket. If the client never reads
    // those responses, the `answerIdleMs` timeout disconnects it.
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

  /**
   * Accepts the request that starts at `index`, and returns the index at which the request ends. Returns
   * undefined if the request is incomplete, must wait for earlier requests, or must go to node:http.
   */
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
    // Make a pipelined request wait until the earlier ones are answered, so that it sees their effects. The
    // exception is a run of unconditional `/set` requests, which commit in order anyway.
    if (this.#isBusy() && !(this.#pending.at(-1)!.isQueued && calls.mayQueue(request))) return undefined;
    const isWhole = request.end <= bytes.length;
    this.#fallbackReason = isFull() ? 'overload' : this.#reserve(request) ? undefined : 'memory';
    // If the body is still arriving and the request looks likely to be refused, pass the connection to
    // node:http. It can send the refusal without waiting for the rest of the body.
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
    // If the request is a `/get` and is not pipelined, delay it until the end of this event-loop turn.
    // Looking up many keys together is faster. Start any other request now: a delayed write could miss the
    // disk sync that the writes of this turn share.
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

  /**
   * Reserves memory for the request's whole body, including any part that has not arrived yet. Returns false
   * if the memory budget has no room for it.
   */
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
   * Receives the response to a request, and sends it after all earlier responses have been sent.
   *
   * A waiting response is kept without copying its body. That is safe because only responses to writes ever
   * wait, and their buffers are not reused. (The response to a read may be in a reused buffer.)
   */
  onAnswer(request: DataRequest, answer: DataAnswer | undefined): void {
    // Release the request's body from the memory budget. Do not release it earlier, even if the client has
    // disconnected: the body stays in memory until the request finishes.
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
