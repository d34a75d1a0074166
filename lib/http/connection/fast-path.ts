/**
 * The fast path answers data calls (`/get`, `/set` and the like) directly from the socket, without node:http
 * and Koa. New connections start here. For any other request, the fast path hands the connection to
 * node:http, and takes it back after the response.
 *
 * The fast path has no error responses of its own. They all come from the data calls, node:http or Koa.
 */
import type { Socket } from 'node:net';
import { setPauseTimer } from '../../env/time/ticks.ts';

import { MIB } from '../../base/limits.ts';
import { SpareMemory } from '../../base/spare-memory.ts';
import { AnswerBuffer } from '../answer/answer-buffer.ts';
import { GatheredReads } from '../data/gathered-reads.ts';
import { type KnownHeads, type Start, startsOf } from './request-reader.ts';
import { type ConnectionOwner, FastConnection } from './fast-connection.ts';
import type { FastPathHost } from './fast-path-host.ts';
import { FALLBACK_REASONS, type FallbackReason } from './fallback-reasons.ts';
import { InputBuffer, handOver } from './node-insides.ts';

export class FastPath implements ConnectionOwner {
  readonly host: FastPathHost;
  /** The read buffer that all connections share. Their shared write buffer is `answers`. */
  readonly input = new InputBuffer();
  readonly answers: AnswerBuffer;
  readonly reads: GatheredReads;
  /** Reusable buffers for requests that arrive in several chunks. */
  readonly spare = new SpareMemory(8 * MIB);
  readonly heads: KnownHeads = new Map();
  readonly starts: readonly Start[];
  readonly fallbacks = new Map<FallbackReason, number>(FALLBACK_REASONS.map((reason) => [reason, 0]));
  readonly #connections = new Set<FastConnection>();
  /** The sockets that node:http serves for now, each with a function that tries to take it back. */
  readonly #handedOver = new WeakMap<Socket, () => boolean>();
  #isTurnPlanned = false;
  #requestCount = 0;
  #pendingCount = 0;
  #isTicking = false;
  #isClosing = false;

  constructor(host: FastPathHost) {
    this.host = host;
    this.answers = new AnswerBuffer(host.limits.keepAliveTimeoutMs);
    this.starts = startsOf(host.calls.all);
    this.reads = new GatheredReads(host.calls);
  }

  /** The number of requests that the fast path has accepted so far. */
  get requestCount(): number {
    return this.#requestCount;
  }

  /** The number of accepted requests that are not answered yet. */
  get pendingCount(): number {
    return this.#pendingCount;
  }

  get connectionCount(): number {
    return this.#connections.size;
  }

  take(socket: Socket, hasSentData = false): void {
    if (this.#isClosing) return this.host.accept(socket);
    this.#connections.add(new FastConnection(socket, this, this.host.clock.monotonicMs(), hasSentData));
    if (!this.#isTicking) this.#planTick();
  }

  /** Makes every connection answer its accepted requests and then close. */
  close(): void {
    this.#isClosing = true;
    for (const connection of this.#connections) connection.close();
  }

  destroyAll(): void {
    for (const connection of this.#connections) connection.destroy();
  }

  noteRequest(): void {
    this.#requestCount += 1;
    this.#pendingCount += 1;
    // Schedule the sending first, so that slow work that the new request schedules can't delay it.
    this.#planEndOfTurn();
  }

  noteAnswer(): void {
    this.#pendingCount -= 1;
    this.#planEndOfTurn();
  }

  /**
   * At the end of the turn, executes its `/get` requests and sends all buffered responses. A client with many
   * connections can then process its responses in one go.
   */
  #planEndOfTurn(): void {
    if (this.#isTurnPlanned) return;
    this.#isTurnPlanned = true;
    this.answers.setDate(this.host.clock.wallMs());
    this.host.clock.defer(() => {
      this.reads.execute();
      this.#isTurnPlanned = false;
      this.answers.flush();
    });
  }

  noteGone(connection: FastConnection, pending: number): void {
    this.#connections.delete(connection);
    this.#pendingCount -= pending;
    this.host.onProgress();
  }

  /** Passes a connection and its unconsumed bytes to node:http, until `takeBack` is called. */
  fallBack(
    connection: FastConnection,
    socket: Socket,
    { reason, rest, hasEnded }: { reason: FallbackReason; rest: Buffer; hasEnded: boolean },
  ): void {
    this.fallbacks.set(reason, this.fallbacks.get(reason)! + 1);
    socket.pause();
    if (!hasEnded && rest.length > 0) socket.unshift(rest);
    this.#handedOver.set(socket, handOver(socket, this.host.accept));
    if (hasEnded) {
      // After a half-close, `socket.unshift` can't put the bytes back, so emit the events here.
      socket.emit('data', rest);
      socket.emit('end');
    } else {
      socket.resume();
    }
    this.noteGone(connection, 0);
  }

  /** Takes a connection back if possible. Call this when node:http has answered all its requests. */
  takeBack(socket: Socket): void {
    if (!this.#isClosing && this.#handedOver.get(socket)?.() === true) this.take(socket, true);
  }

  #planTick(): void {
    this.#isTicking = this.#connections.size > 0;
    if (!this.#isTicking) return;
    setPauseTimer(this.host.clock, Math.min(TICK_MS_MAX, this.host.limits.headersTimeoutMs), () =>
      this.#tick(this.#connections.values()),
    );
  }

  /** Checks a few connections a turn. Handling a timeout is slow, so the checks after one wait for the next turn. */
  #tick(connections: Iterator<FastConnection>): void {
    const nowMs = this.host.clock.monotonicMs();
    for (let count = 0; count < TICK_CONNECTIONS_MAX; count += 1) {
      const next = connections.next();
      if (next.done === true) return this.#planTick();
      if (next.value.tick(nowMs)) break;
    }
    this.host.clock.defer(() => this.#tick(connections));
  }
}

const TICK_MS_MAX = 1_000;
const TICK_CONNECTIONS_MAX = 16;
