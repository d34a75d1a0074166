/**
 * Sends transactions to the primary for evaluation (`POST /redis`), and backs off while that route is
 * unavailable.
 */
import type { GatewayClient, RedisResult, RedisTerms } from '../../client/gateway-client.ts';
import { type CallOptions, OutcomeUnknown, isShiplogError } from '../../../client/index.ts';
import type { Clock } from '../../../env/time/clock.ts';
import {
  type DeclineReason,
  REDIS_BODY_BYTES_MAX,
  type RedisRequest,
} from '../../protocol/redis-document.ts';
import type { CircuitBreaker } from './circuit-breaker.ts';
import type { RouteCheck } from './route-check.ts';

const BACKOFF_MS = 10_000;
/**
 * These error codes mean that this gateway can't use `POST /redis` for now: the node runs an older release, a
 * proxy does not pass the request on, a replica does not forward writes, or the access token is read-only.
 */
const CLOSING_CODES: readonly string[] = [
  'no-such-route',
  'peer-protocol',
  'read-only-replica',
  'scope-required',
];

export class PrimaryRoute {
  readonly #client: GatewayClient;
  readonly #writes: CircuitBreaker;
  readonly #check: RouteCheck;
  readonly #clock: Clock;
  #backoffEndsMs = -Infinity;

  constructor(client: GatewayClient, writes: CircuitBreaker, check: RouteCheck, clock: Clock) {
    this.#client = client;
    this.#writes = writes;
    this.#check = check;
    this.#clock = clock;
  }

  /**
   * Returns true if the gateway should send transactions to the primary instead of evaluating them itself.
   *
   * While writes to the cluster are failing, it returns false. By evaluating commands itself, the gateway can
   * still answer those that turn out to write nothing, such as SET NX on an existing key.
   */
  async isOpen(): Promise<boolean> {
    if (this.#writes.isInDoubt || this.#clock.monotonicMs() < this.#backoffEndsMs) return false;
    return (await this.#client.runsRedisCommands()) && this.#check.isPassed();
  }

  /**
   * Asks the primary to run Redis commands. If the result says `declined`, nothing was written, and the
   * gateway may run the commands itself.
   * @throws the client library's error if the request fails.
   */
  async send(request: RedisRequest, terms: RedisTerms, options: CallOptions): Promise<RedisResult> {
    const body = JSON.stringify(request);
    if (Buffer.byteLength(body) > REDIS_BODY_BYTES_MAX) return declined('too-large');
    const response = await this.#writes
      .run(() => this.#client.runRedis(body, terms, options))
      .catch((error: unknown) => {
        // The cluster may be healthy, while a proxy in front of it has begun to block `POST /redis`. So if
        // writes are failing, test that endpoint again before sending it another transaction.
        if (this.#writes.isInDoubt) this.#check.forget();
        if (error instanceof OutcomeUnknown || !isShiplogError(error)) throw error;
        if (error.code.endsWith('too-large')) return declined('too-large');
        if (!CLOSING_CODES.includes(error.code)) throw error;
        return declined('closed');
      });
    if ('declined' in response.answer && response.answer.declined === 'closed') {
      this.#backoffEndsMs = this.#clock.monotonicMs() + BACKOFF_MS;
    }
    return response;
  }
}

function declined(reason: DeclineReason): RedisResult {
  return { isRecorded: false, isFill: false, position: null, answer: { declined: reason } };
}
