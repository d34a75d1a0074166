/**
 * The fast path in front of Koa: takes every connection first, and answers data calls itself. Of anything
 * else it lends the connection to node:http, and takes it back when that has answered. So nothing is refused
 * here but what a call refuses.
 */
import type { Socket } from 'node:net';

import { MIB } from '../../base/limits.ts';
import { SpareMemory } from '../../base/spare-memory.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { AccessGuard } from '../access/access-guard.ts';
import type { WriteGuard } from '../access/write-guard.ts';
import { AnswerBuffer } from '../answer/answer-buffer.ts';
import type { DataCalls } from '../data/data-calls.ts';
import { GatheredReads } from '../data/gathered-reads.ts';
import { FOREIGN_REASONS, type ForeignReason, type KnownHeads } from '../request/request-reader.ts';
import { FastConnection } from './fast-connection.ts';
import type { ListenerLimits } from './listener.ts';
import { InputBuffer, lend } from './node-insides.ts';
import type { PacedClock } from '../../env/time/paced-clock.ts';

/** What the fast path and the application behind Koa share. */
export interface FastPathOptions {
  readonly calls: DataCalls;
  /** The present one: it may change with the configuration. */
  readonly guard: () => WriteGuard;
  /** Likewise. */
  readonly access: () => AccessGuard;
}

/** With what the listener lends. */
export interface FastPathHost extends FastPathOptions {
  readonly clock: Clock;
  /** For clients that have to go. */
  readonly pacedClock: PacedClock;
  readonly limits: ListenerLimits;
  /** Gives a connection to node:http. */
  readonly accept: (socket: Socket) => void;
  /** As many requests wait for their answers as may, everywhere in this listener. */
  readonly isFull: () => boolean;
  /** A connection is gone. */
  readonly onProgress: () => void;
}

const OWN_REASONS = [
  /** Too many requests wait: who is told so is node:http's business. */
  'overload',
  /** The memory for bodies is used up. */
  'memory',
  /** It may be refused before its body is there. */
  'refused',
  /** A request that takes its time, or comes in many pieces. */
  'slow',
  'half-closed',
  'closing',
] as const;

const HAND_OVER_REASONS = [...FOREIGN_REASONS, ...OWN_REASONS] as const;
export type HandOverReason = ForeignReason | (typeof OWN_REASONS)[number];

export class FastPath {
  readonly host: FastPathHost;
  /** All connections receive into one buffer, and answer through another. */
  readonly input = new InputBuffer();
  readonly answers: AnswerBuffer;
  readonly reads: GatheredReads;
  /** For requests that come in pieces. */
  readonly spare = new SpareMemory(8 * MIB);
  readonly heads: KnownHeads = new Map();
  readonly handOvers = new Map<HandOverReason, number>(HAND_OVER_REASONS.map((reason) => [reason, 0]));
  readonly #connections = new Set<FastConnection>();
  /** What takes a connection back that was handed over. */
  readonly #lent = new WeakMap<Socket, () => boolean>();
  #isTurnPlanned = false;
  #requestCount = 0;
  #pendingCount = 0;
  #isTicking = false;
  #isClosing = false;

  constructor(host: FastPathHost) {
    this.host = host;
    this.answers = new AnswerBuffer(host.limits.keepAliveTimeoutMs);
    this.reads = new GatheredReads(host.calls);
  }

  /** Requests that it has answered or will. */
  get requestCount(): number {
    return this.#requestCount;
  }

  /** Requests that wait for their answers. */
  get pendingCount(): number {
    return this.#pendingCount;
  }

  get connectionCount(): number {
    return this.#connections.size;
  }

  take(socket: Socket, hasSpoken = false): void {
    if (this.#isClosing) return this.host.accept(socket);
    this.#connections.add(new FastConnection(socket, this, this.host.clock.monotonicMs(), hasSpoken));
    if (!this.#isTicking) this.#planTick();
  }

  /** Lets every connection answer what it has taken, and end. */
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
    // Before whatever this request defers, which may take long.
    this.#planEndOfTurn();
  }

  noteAnswer(): void {
    this.#pendingCount -= 1;
    this.#planEndOfTurn();
  }

  /**
   * When the system has said all that it has to say now. Answers then leave close together: a client with
   * many connections is woken once.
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

  /** Gives a connection away; `rest` is what was received and not taken. */
  handOver(
    connection: FastConnection,
    socket: Socket,
    { reason, rest, hasEnded }: { reason: HandOverReason; rest: Buffer; hasEnded: boolean },
  ): void {
    this.handOvers.set(reason, this.handOvers.get(reason)! + 1);
    socket.pause();
    if (!hasEnded && rest.length > 0) socket.unshift(rest);
    this.#lent.set(socket, lend(socket, this.host.accept));
    if (hasEnded) {
      // A stream that has ended takes nothing back.
      socket.emit('data', rest);
      socket.emit('end');
    } else {
      socket.resume();
    }
    this.noteGone(connection, 0);
  }

  /** A connection that was handed over has been answered: whatever comes next may be for this path again. */
  takeBack(socket: Socket): void {
    if (!this.#isClosing && this.#lent.get(socket)?.() === true) this.take(socket, true);
  }

  #planTick(): void {
    this.#isTicking = this.#connections.size > 0;
    if (!this.#isTicking) return;
    this.host.clock.setTimer(Math.min(TICK_MS_MAX, this.host.limits.headersTimeoutMs), () =>
      this.#tick(this.#connections.values()),
    );
  }

  /**
   * Some at a time, and one that has to go: many that are given away in one turn would hold up everybody
   * else.
   */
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
