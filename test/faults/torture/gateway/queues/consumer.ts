/** A worker that takes jobs from one queue with a blocking command, and records each call. */
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

import { type Redis, ReplyError } from 'ioredis';

import type { SeededRandom } from '../../../../support/seeded-random.ts';
import { type Gateway, connectOnce } from '../gateways.ts';
import type { LedgerClient } from '../pages/ledger-client.ts';
import type { Dequeue, Miss } from './queue-check.ts';
import type { QueueKind } from './queue-kinds.ts';
import type { Wait } from './sleep-check.ts';

export const QUEUE_DATABASE = 8;
const WORK_MS_MAX = 300;
const TIMEOUT_MS_MIN = 20;
const TIMEOUT_MS_MAX = 800;
const HALF_CLOSE_SHARE = 0.5;
/** A process needs a few turns of its event loop to read a command, and then the end of the connection. */
const PING_COUNT = 4;

/** After a half-close, the consumer reads to the end. After the other two, it reads nothing more. */
export type Departure = 'half-close' | 'close' | 'reset';

export interface ConsumerOptions {
  readonly gateway: Gateway;
  /** Another client of the same gateway. */
  readonly witness: LedgerClient;
  readonly kind: QueueKind;
  readonly key: string;
  /** An impatient consumer ends each wait soon, by a timeout or a half-close. Any other waits for ever. */
  readonly isImpatient: boolean;
  readonly random: SeededRandom;
}

interface Call {
  readonly socket: Socket;
  departure?: Departure;
  /** Resolves with a time by which the gateway has seen the departure. */
  seenMs?: Promise<number>;
}

export class Consumer {
  readonly dequeues: Dequeue[] = [];
  readonly misses: Miss[] = [];
  readonly waits: Wait[] = [];
  readonly #options: ConsumerOptions;
  readonly #running: Promise<void>;
  #call: Call | undefined;
  #waitingSinceMs: number | undefined;
  #isStopping = false;

  /** Starts the work. */
  constructor(options: ConsumerOptions) {
    this.#options = options;
    this.#running = this.#run().catch((error: unknown) => this.#complain(String(error)));
  }

  /** Ends the connection if a call is under way. The consumer then connects again. */
  leave(departure: Departure): void {
    const call = this.#call;
    if (call === undefined || call.departure !== undefined) return;
    const { socket } = call;
    if (departure === 'half-close') socket.end();
    // A Unix socket has no port, and no reset.
    else if (departure === 'reset' && socket.remotePort !== undefined) socket.resetAndDestroy();
    else socket.destroy();
    call.departure = departure;
    call.seenMs = this.#untilSeen();
  }

  stop(): Promise<void> {
    this.#isStopping = true;
    this.#endWait(performance.now());
    this.leave('half-close');
    return this.#running;
  }

  async #run(): Promise<void> {
    while (!this.#isStopping) {
      const redis = await connectOnce(this.#options.gateway, QUEUE_DATABASE);
      try {
        while (!this.#isStopping && (await this.#dequeue(redis))) {
          await sleep(this.#options.random.below(WORK_MS_MAX));
        }
      } finally {
        redis.disconnect();
      }
    }
  }

  /** Returns false if the consumer has left its connection. */
  async #dequeue(redis: Redis): Promise<boolean> {
    const { gateway, kind, key, isImpatient, random } = this.#options;
    const timeoutMs = TIMEOUT_MS_MIN + random.below(TIMEOUT_MS_MAX - TIMEOUT_MS_MIN);
    const halfCloses = isImpatient && random.chance(HALF_CLOSE_SHARE);
    const hasTimeout = isImpatient && !halfCloses;
    const [name, ...args] = kind.dequeue(key, hasTimeout ? `${timeoutMs / 1_000}` : '0');
    const call: Call = { socket: redis.stream };
    const timer = halfCloses ? setTimeout(() => this.leave('half-close'), timeoutMs) : undefined;
    const sentMs = performance.now();
    this.#call = call;
    this.#waitingSinceMs ??= sentMs;
    const reply = await redis.call(name, args).catch((error: Error) => error);
    const answeredMs = performance.now();
    this.#call = undefined;
    clearTimeout(timer);

    const hasLeft = call.departure !== undefined;
    const isMiss = reply === null || reply instanceof Error;
    // The end of a queue's work explains nothing that has happened before.
    const isCounted = !this.#isStopping || call.departure !== 'half-close';
    const seenMs = (await call.seenMs) ?? Infinity;
    if (!isMiss) {
      this.#endWait(answeredMs);
      this.dequeues.push({
        job: kind.jobIn(reply),
        gateway: gateway.name,
        sentMs,
        answeredMs,
        isAfterLeaving: answeredMs > seenMs,
      });
    } else if (isCounted) {
      const isInDoubt = reply !== null && hasLeft && call.departure !== 'half-close';
      const barrier = { gateway: gateway.name, sinceMs: hasLeft ? seenMs : answeredMs };
      this.misses.push({ sentMs, ...(isInDoubt && { goneMs: seenMs }), barrier });
    }
    if (reply instanceof ReplyError || (reply instanceof Error && !hasLeft)) throw reply;
    if (reply === null && !hasTimeout && !hasLeft) throw new Error(`${name} without a timeout answered nil`);
    return !hasLeft;
  }

  #endWait(untilMs: number): void {
    const fromMs = this.#waitingSinceMs;
    if (fromMs !== undefined) this.waits.push({ gateway: this.#options.gateway.name, fromMs, untilMs });
    this.#waitingSinceMs = undefined;
  }

  /** The gateway answers these pings after it has read the departure, and after any reply that has crossed it. */
  async #untilSeen(): Promise<number> {
    try {
      for (let count = 0; count < PING_COUNT; count += 1) await this.#options.witness.call('PING');
      return performance.now();
    } catch {
      // The witness is closed only when the campaign ends.
      return Infinity;
    }
  }

  #complain(what: string): void {
    const { witness, gateway, key } = this.#options;
    witness.report({ kind: 'client-error', key, detail: `a consumer of gateway ${gateway.name}: ${what}` });
  }
}
