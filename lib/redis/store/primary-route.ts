/** The way by which the primary evaluates this gateway's transactions. It rests while the cluster does not offer it. */
import type { BorrowingClient, RedisResult, RedisTerms } from '../../client/borrowing-client.ts';
import { type CallOptions, OutcomeUnknown, isShiplogError } from '../../client/index.ts';
import type { Clock } from '../../env/time/clock.ts';
import {
  type DeclineReason,
  REDIS_BODY_BYTES_MAX,
  type RedisRequest,
} from '../../protocol/redis-document.ts';
import type { CircuitBreaker } from './circuit-breaker.ts';
import type { RouteCheck } from './route-check.ts';

const REST_MS = 10_000;
/** An older node, a proxy, a replica that rejects writes, or a token that only reads keeps a request from the primary. */
const CLOSING_CODES: readonly string[] = [
  'no-such-route',
  'peer-protocol',
  'read-only-replica',
  'scope-required',
];

export class PrimaryRoute {
  readonly #client: BorrowingClient;
  readonly #writes: CircuitBreaker;
  readonly #check: RouteCheck;
  readonly #clock: Clock;
  #restEndsMs = -Infinity;

  constructor(client: BorrowingClient, writes: CircuitBreaker, check: RouteCheck, clock: Clock) {
    this.#client = client;
    this.#writes = writes;
    this.#check = check;
    this.#clock = clock;
  }

  /** While writes fail, a transaction stays in the gateway, because reads may be all that it needs. */
  async isOpen(): Promise<boolean> {
    if (this.#writes.isInDoubt || this.#clock.monotonicMs() < this.#restEndsMs) return false;
    return (await this.#client.runsRedisCommands()) && this.#check.isPassed();
  }

  /** Sends a request. If the answer says `declined`, no attempt has written anything. @throws the client's errors. */
  async send(request: RedisRequest, terms: RedisTerms, options: CallOptions): Promise<RedisResult> {
    const body = JSON.stringify(request);
    if (Buffer.byteLength(body) > REDIS_BODY_BYTES_MAX) return declined('too-large');
    const response = await this.#writes
      .run(() => this.#client.runRedis(body, terms, options))
      .catch((error: unknown) => {
        // The request may have failed because a proxy has stopped passing the route.
        if (this.#writes.isInDoubt) this.#check.forget();
        if (error instanceof OutcomeUnknown || !isShiplogError(error)) throw error;
        if (error.code.endsWith('too-large')) return declined('too-large');
        if (!CLOSING_CODES.includes(error.code)) throw error;
        return declined('closed');
      });
    if ('declined' in response.answer && response.answer.declined === 'closed') {
      this.#restEndsMs = this.#clock.monotonicMs() + REST_MS;
    }
    return response;
  }
}

function declined(reason: DeclineReason): RedisResult {
  return { isRecorded: false, isFill: false, position: null, answer: { declined: reason } };
}
