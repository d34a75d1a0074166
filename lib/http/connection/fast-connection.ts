/**
 * One connection of this program's own reader.
 *
 *   bytes ─▶ RequestReader ─▶ DataCalls ─▶ answers, in the order of the requests
 *                      └───▶ anything else: lent to node:http, as soon as all before it is answered, until that is done with it
 *
 * What it holds is bounded: it reads on only while the system takes its answers, and fewer than `PENDING_MAX`
 * requests wait.
 */
import type { Socket } from 'node:net';

import type { BodyReservation } from '../../base/body-budget.ts';
import type { AccessGuard } from '../access/access-guard.ts';
import type { DataAnswer } from '../answer/data-answer.ts';
import type { DataRequest, Requester } from '../data/data-request.ts';
import { RequestReader } from '../request/request-reader.ts';
import type { FastPath, FastPathHost, HandOverReason } from './fast-path.ts';
import { destroyAfter } from './lingering-close.ts';
import { SocketOutlet } from './node-insides.ts';

export const PENDING_MAX = 256;
/** A head in more pieces than this is not worth being put together here. */
const PIECES_MAX = 16;
/** Beyond what clients are told, as in node:http: the last request may be on its way. */
const KEEP_ALIVE_EXTRA_MS = 1_000;
/** For a client to read its last answers while it still sends. */
const LINGER_MS = 1_000;

export class FastConnection implements Requester {
  readonly access: () => AccessGuard;
  readonly #socket: Socket;
  readonly #path: FastPath;
  readonly #host: FastPathHost;
  readonly #reader: RequestReader;
  /** What is received then goes to the socket's stream. */
  readonly #endInput: () => void;
  readonly #outlet: SocketOutlet;
  /** Received and not taken yet. */
  #rest: Buffer = EMPTY;
  #restPieces = 0;
  /** Where `#rest` stands, with room for all of its request. */
  #memory: Buffer | undefined;
  /**
   * Of the request that `#rest` is the beginning of; 0 where that is not known, undefined where it is none.
   */
  #wantedBytes: number | undefined;
  /** That request, where its body is counted in the budget. */
  #reservedFor: DataRequest | undefined;
  /** Whose answers are not on their way yet, in their order. */
  readonly #pending: DataRequest[] = [];
  /** Of large answers that the system has not taken yet. */
  readonly #largeAnswers: BodyReservation[] = [];
  #isProceedPlanned = false;
  /** Why it is handed over once everything before is answered. */
  #leaving: HandOverReason | undefined;
  /** Reads no more, and ends when all that came is answered. */
  #isClosing = false;
  /** Has taken its last request; what the client still sends is dropped. */
  #isDeaf = false;
  /** Has sent its last answer. */
  #isEnding = false;
  /** The client sends nothing more. */
  #hasEnded = false;
  #isGone = false;
  readonly #goneListeners = new Set<() => void>();
  #hasSpoken: boolean;
  #wasActive = false;
  #wasPartial = false;
  #idleSinceMs: number;
  #isReadingLimited = false;

  /** @param hasSpoken it has brought requests before */
  constructor(socket: Socket, path: FastPath, nowMs: number, hasSpoken: boolean) {
    this.access = path.host.access;
    this.#socket = socket;
    this.#path = path;
    this.#host = path.host;
    this.#reader = new RequestReader(path.host.limits.headBytesMax, this, path.host.guard, path.heads);
    this.#idleSinceMs = nowMs;
    this.#hasSpoken = hasSpoken;
    this.#outlet = new SocketOutlet(socket, this.#onDrain);
    for (const [event, listener] of this.#listeners()) socket.on(event, listener);
    this.#endInput = path.input.open(socket, this.#onData);
  }

  /**
   * For those who let it wait, it is gone with its last byte, as in node:http; what is under way then is
   * answered.
   */
  get isGone(): boolean {
    return this.#isGone || this.#hasEnded;
  }

  onGone(listener: () => void): () => void {
    this.#goneListeners.add(listener);
    return () => this.#goneListeners.delete(listener);
  }

  /**
   * Looks for what takes too long. Never too early: what has happened since the last tick counts as just now.
   * @returns true where the connection was given away or ended, which takes far longer than to look.
   */
  tick(nowMs: number): boolean {
    const isPartial = this.#wantedBytes !== undefined;
    const isStuck = isPartial && this.#wasPartial && !this.#wasActive;
    this.#wasPartial = isPartial;
    this.#limitReading(this.#outlet.isBusy);
    if (this.#wasActive || this.#isBusy() || this.#outlet.isBusy) {
      this.#wasActive = false;
      this.#idleSinceMs = nowMs;
      return false;
    }
    if (isStuck) {
      // node:http has a time-out for heads, and the application one for bodies.
      this.#leave('slow');
      return true;
    }
    if (isPartial || nowMs - this.#idleSinceMs < this.#timeoutMs) return false;
    this.#socket.destroy();
    return true;
  }

  /** Answers what has come, then ends. */
  close(): void {
    this.#isClosing = true;
    this.#socket.pause();
    // The client has been told that it may go on.
    if (this.#outlet.isBusy && !this.#isDeaf) this.#leave('closing');
    else this.#proceed();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  #isBusy(): boolean {
    return this.#pending.length > 0;
  }

  /** Something has come that can't be taken yet. */
  #isHeldUp(): boolean {
    return this.#rest.length > 0 && this.#wantedBytes === undefined;
  }

  /** For a connection without a request. */
  get #timeoutMs(): number {
    const { headersTimeoutMs, keepAliveTimeoutMs } = this.#host.limits;
    return this.#hasSpoken ? keepAliveTimeoutMs + KEEP_ALIVE_EXTRA_MS : headersTimeoutMs;
  }

  /** The bytes of `chunk` are valid until this returns. The answers leave at the end of the turn. */
  readonly #onData = (chunk: Buffer): void => {
    if (this.#isDeaf) return;
    this.#hasSpoken = true;
    this.#wantedBytes = undefined;
    this.#restPieces += 1;
    const bytes = this.#rest.length === 0 ? chunk : this.#joined(chunk);
    const rest = this.#mayTake() ? this.#takeRequests(bytes) : bytes;
    this.#keep(rest, bytes !== chunk);
    if (this.#isHeldUp() || this.#leaving !== undefined) this.#proceed();
  };

  /** `#rest` and what follows it. Of a long body each piece is copied once. */
  #joined(chunk: Buffer): Buffer {
    const length = this.#rest.length + chunk.length;
    if (this.#memory === undefined || length > this.#memory.length) return Buffer.concat([this.#rest, chunk]);
    chunk.copy(this.#memory, this.#rest.length);
    return this.#memory.subarray(0, length);
  }

  /** @param isOwn its bytes do not change when this returns */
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
    this.#tellGone();
    if (this.#rest.length > 0) this.#leave('half-closed');
    else this.close();
  };

  readonly #onDrain = (): void => {
    this.#releaseLargeAnswers();
    this.#proceed();
  };

  readonly #onUnread = (): void => {
    this.#host.pacedClock.inTurn(() => {
      if (!this.#isGone && this.#outlet.isBusy) this.#socket.destroy();
    });
  };

  readonly #onError = (): void => void this.#socket.destroy();

  readonly #onClose = (): void => {
    this.#isGone = true;
    this.#rest = EMPTY;
    this.#memory = undefined;
    this.#giveBack(this.#reservedFor);
    this.#releaseLargeAnswers();
    this.#path.noteGone(this, this.#pending.length);
    this.#tellGone();
  };

  #tellGone(): void {
    for (const listener of this.#goneListeners) listener();
    this.#goneListeners.clear();
  }

  #listeners(): readonly (readonly [event: string, listener: (chunk: Buffer) => void])[] {
    return [
      ['data', this.#onData],
      ['end', this.#onEnd],
      ['drain', this.#onDrain],
      ['timeout', this.#onUnread],
      ['error', this.#onError],
      ['close', this.#onClose],
    ];
  }

  /**
   * While answers wait for the client to read. The socket sees it when any of their bytes are taken, and
   * begins anew.
   */
  #limitReading(isLimited: boolean): void {
    if (isLimited === this.#isReadingLimited) return;
    this.#isReadingLimited = isLimited;
    this.#socket.setTimeout(isLimited ? this.#host.limits.answerIdleMs : 0);
  }

  #leave(reason: HandOverReason): void {
    this.#leaving ??= reason;
    this.#proceed();
  }

  /** Does what can be done now: takes requests; then reads on, waits, leaves or ends. */
  #proceed(): void {
    if (this.#isGone || this.#isEnding || this.#socket.destroyed) return;
    this.#path.reads.execute();
    if (this.#isHeldUp() && this.#mayTake()) this.#keep(this.#takeRequests(this.#rest), true);
    if (this.#isClosing || this.#leaving !== undefined) this.#path.answers.flush();
    if (this.#isClosing && !this.#isBusy() && this.#rest.length > 0) this.#leaving ??= 'closing';
    if (this.#leaving !== undefined) {
      if (this.#isBusy() || this.#outlet.isBusy) this.#socket.pause();
      else this.#handOver(this.#leaving);
    } else if (this.#isClosing) {
      if (!this.#isBusy()) this.#end();
    } else if (this.#outlet.isBusy || this.#isHeldUp()) {
      this.#socket.pause();
    } else if (this.#socket.isPaused()) {
      this.#socket.resume();
    }
  }

  /**
   * As in lingering-close: a connection that is closed with unread bytes takes answers with it that the
   * client has not read. There may be such bytes where it was paused, while the last answers were made.
   */
  #end(): void {
    if (!this.#socket.isPaused() || this.#hasEnded) return this.#socket.destroySoon();
    this.#isDeaf = this.#isEnding = true;
    // Not before the last answer is out: a client that reads slowly has `answerIdleMs` for that.
    this.#socket.end(() => destroyAfter(this.#socket, this.#host.pacedClock, LINGER_MS));
    this.#socket.resume();
  }

  #mayTake(): boolean {
    return this.#leaving === undefined && this.#pending.length < PENDING_MAX && !this.#outlet.isBusy;
  }

  /** @returns what is left. */
  #takeRequests(bytes: Buffer): Buffer {
    let index = 0;
    do {
      const endIndex = this.#takeRequest(bytes, index);
      if (endIndex === undefined) break;
      index = endIndex;
    } while (index < bytes.length && this.#mayTake());
    if (index === 0) return bytes;
    this.#wasActive = true;
    this.#restPieces = index === bytes.length ? 0 : 1;
    return index === bytes.length ? EMPTY : bytes.subarray(index);
  }

  /** @returns where the next one begins; undefined where this one is not to be taken, not here or not yet. */
  #takeRequest(bytes: Buffer, index: number): number | undefined {
    const request = this.#reader.next(bytes, index);
    if (request === 'partial') {
      this.#wantedBytes = 0;
      if (this.#restPieces > PIECES_MAX) this.#leaving = 'slow';
      return undefined;
    }
    if (typeof request === 'string') {
      this.#leaving = request;
      return undefined;
    }
    const { calls, isFull } = this.#host;
    // It has to show what those before it do, which the client will know as done by then.
    if (this.#isBusy() && !(this.#pending.at(-1)!.isQueued && calls.mayQueue(request))) return undefined;
    const isWhole = request.end <= bytes.length;
    this.#leaving = isFull() ? 'overload' : this.#reserve(request) ? undefined : 'memory';
    // Whoever refuses by the head does so before the body is there.
    if (!isWhole && !calls.takesBody(request)) this.#leaving ??= 'refused';
    if (this.#leaving !== undefined) return undefined;
    if (!isWhole) {
      this.#wantedBytes = request.end - index;
      return undefined;
    }
    if (request.head.isLast) this.#isDeaf = this.#isClosing = true;
    this.#reservedFor = undefined;
    this.#pending.push(request);
    this.#path.noteRequest();
    // A read waits for those of other connections, unless it is pipelined. Writes begin at once: their group
    // may close in this turn.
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

  /** Also for a body that is not all here yet: until it is handed over it is in memory. */
  #reserve(request: DataRequest): boolean {
    if (request.bodyBytes === 0 || this.#reservedFor !== undefined) return true;
    if (this.#host.calls.budgetOf(request.call).take(request.bodyBytes)) this.#reservedFor = request;
    return this.#reservedFor !== undefined;
  }

  #giveBack(request: DataRequest | undefined): void {
    if (request !== undefined && request.bodyBytes > 0) {
      this.#host.calls.budgetOf(request.call).take(-request.bodyBytes);
    }
  }

  /** Only answers to queued writes can come before their turn. Their bodies are short, and do not change. */
  onAnswer(request: DataRequest, answer: DataAnswer | undefined): void {
    // Not before the answer, also where the connection is gone by then: so long, the value is in memory.
    this.#giveBack(request);
    if (this.#isGone) return answer?.memory?.release();
    // Its client has left while it waited.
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

  #handOver(reason: HandOverReason): void {
    this.#isGone = true;
    this.#giveBack(this.#reservedFor);
    this.#releaseLargeAnswers();
    this.#limitReading(false);
    this.#endInput();
    for (const [event, listener] of this.#listeners()) this.#socket.off(event, listener);
    this.#path.handOver(this, this.#socket, { reason, rest: this.#rest, hasEnded: this.#hasEnded });
  }
}

const EMPTY = Buffer.alloc(0);
