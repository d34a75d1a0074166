/**
 * The gateway's access to the nodes. It wraps the client library in circuit breakers, to fail fast in an
 * outage.
 */
import { isUtf8 } from 'node:buffer';
import { LIMITS } from '../../base/limits.ts';
import type {
  Base64Set,
  BatchTerms,
  GatewayClient,
  GrantedReservation,
} from '../../client/gateway-client.ts';
import {
  type BatchCheck,
  type BatchOperation,
  type BatchWritten,
  type CallOptions,
  type Written,
  PositionLost,
  isShiplogError,
} from '../../client/index.ts';
import type { StagingAnswer, StagingStep } from '../../protocol/staging-document.ts';
import { RESERVATION_MS_MAX, type ReservationRequest } from '../../protocol/reservation-document.ts';
import type { NearCache } from '../near-cache/near-cache.ts';
import { Channels } from './channels.ts';
import { type BreakerDependencies, CircuitBreaker } from './circuit-breaker.ts';
import { KeyClaims } from './key-claims.ts';
import { KeyLayout } from '../../evaluator/stored/key-layout.ts';
import { PrimaryRoute } from './primary-route.ts';
import { checkKeyCount, rethrowForSplit } from './request-limits.ts';
import { RouteCheck } from './route-check.ts';
import { SequenceSupport } from './sequence-support.ts';
import { RECORDER, type WriteRecorder } from './write-recorder.ts';

export type Operation = BatchOperation<string | Uint8Array> | BatchCheck;

/**
 * The timeout of a health check of the cluster. It is long enough for the client library to give up on an
 * unresponsive node and try another.
 */
const PROBE_TIMEOUT = '3s';
/** A gateway without traffic reads a key this often, so that PING and the metrics know of an outage. */
const IDLE_PROBE_MS = 4_000;
/** WAIT gives each further replica this long to confirm. */
const COPIES_TIMEOUT = '500ms';
const REPEATS_MAX = 2;

export class Cluster {
  readonly reads: CircuitBreaker;
  readonly writes: CircuitBreaker;
  /** The gateway's in-memory cache of frequently read keys, or undefined if the cache is turned off. */
  readonly nearCache: NearCache | undefined;
  readonly primaryRoute: PrimaryRoute;
  readonly channels: Channels;
  readonly sequenceSupport: SequenceSupport;
  readonly claims = new KeyClaims();
  readonly #client: GatewayClient;
  readonly #routeCheck: RouteCheck;
  /** The gateway never stores this key, so a check for its absence passes. */
  readonly #absentKey: string;
  readonly #dependencies: BreakerDependencies;

  constructor(
    client: GatewayClient,
    nearCache: NearCache | undefined,
    gatewayPrefix: string,
    dependencies: BreakerDependencies & { readonly warn: (message: string) => void },
  ) {
    // Health checks use a key in database 0, which the gateway's access token must cover anyway. They never
    // change the key.
    const probeKey = `${gatewayPrefix}0/`;
    this.channels = new Channels(gatewayPrefix);
    this.#client = client;
    this.nearCache = nearCache;
    this.#absentKey = new KeyLayout(probeKey).hashedPrefix;
    this.#dependencies = dependencies;
    const options = { timeout: PROBE_TIMEOUT, signal: dependencies.closed };
    const check = { check: probeKey, ifAbsent: true } as const;
    this.reads = new CircuitBreaker('reads', () => client.getBytes(probeKey, options), dependencies);
    this.writes = new CircuitBreaker('writes', () => client.batch([check], options), dependencies);
    this.#routeCheck = new RouteCheck(() => client.probeRedisRoute(options), dependencies.clock);
    this.primaryRoute = new PrimaryRoute(client, this.writes, this.#routeCheck, dependencies.clock);
    this.sequenceSupport = new SequenceSupport(
      () => client.factsOfEachNode(options),
      dependencies.clock,
      dependencies.warn,
    );
    this.#probeWhileIdle();
  }

  /** Call this when the node URLs change. It drops the cached state, which may belong to another cluster. */
  noteMove(): void {
    this.nearCache?.noteMove();
    this.channels.forgetPosition();
    this.#routeCheck.forget();
  }

  /**
   * Runs a read, and retries it after `PositionLost`. That error means that the cluster no longer has a write
   * that this gateway has seen, as after a restore from a backup. Redis clients have no way to handle it.
   */
  async read<Result>(call: (client: GatewayClient) => Promise<Result>): Promise<Result> {
    for (let repeats = 0; ; repeats += 1) {
      try {
        return await this.reads.run(() => call(this.#client));
      } catch (error) {
        if (repeats === REPEATS_MAX || !(error instanceof PositionLost)) throw error;
      }
    }
  }

  /**
   * Returns the cluster's time. The client library usually computes it without a request, so the call does
   * not go through `reads.run`: the circuit breaker would mistake its success for proof that the cluster is
   * up.
   */
  async nowMs(): Promise<number> {
    if (!this.reads.isAvailable) await this.reads.check();
    return this.#client.now();
  }

  /**
   * Returns true if the cluster allows large collections to be split into pages. Call this right after
   * `nowMs` or `primaryRoute.isOpen`: they cache the cluster's status, so that this call needs no request.
   */
  allowsPages(): Promise<boolean> {
    return this.#client.allowsFormat('pages');
  }

  /** Returns true if all nodes support consumer groups. It uses the same cached status as `allowsPages`. */
  allowsGroups(): Promise<boolean> {
    return this.#client.allMembersKnow('groups');
  }

  allowsStaging(): Promise<boolean> {
    return this.#client.allMembersKnow('staging');
  }

  /**
   * Uploads one part of a transaction that has too many keys for one request. The primary locks the part's
   * keys.
   */
  stage(step: StagingStep, operations: readonly Operation[], options: CallOptions): Promise<StagingAnswer> {
    return this.writes.run(() => this.#client.stage(step, operations, options)).catch(rethrowForSplit);
  }

  /**
   * Renews or aborts a transaction that is being uploaded to the primary in several requests. Errors are
   * ignored: its key locks then expire, and a later commit fails.
   */
  notifyTransaction(step: StagingStep): void {
    this.#client
      .stage(step, [], { timeout: PROBE_TIMEOUT, signal: this.#dependencies.closed })
      .catch(() => {});
  }

  /**
   * Sends a batch of operations as one atomic write. If an earlier write to the same keys has an unknown
   * outcome, the client library first makes sure that it can't be applied after this batch.
   * @throws SplitAndRetry if the operations are too many or too large for one batch.
   */
  async write(
    operations: readonly Operation[],
    options: CallOptions & { readonly [RECORDER]?: WriteRecorder },
    terms: BatchTerms = {},
  ): Promise<BatchWritten> {
    checkKeyCount(operations.length, LIMITS.batchOperationsMax);
    // A Pub/Sub message is a write to its channel's key. `anyKeyUnder` lets the client library send such
    // writes without waiting for each other, so that messages to one channel can share a disk sync.
    const anyKeyUnder = this.channels.hasMessages(operations) ? this.channels.layout.prefix : undefined;
    const written = await this.writes
      .run(() => this.#client.batchOnTerms(operations.map(inJsonForm), { ...terms, anyKeyUnder }, options))
      .catch(rethrowForSplit);
    options[RECORDER]?.record(operations, written);
    if (anyKeyUnder !== undefined) this.channels.notePublished(written.position);
    return written;
  }

  releaseReservation(reservation: GrantedReservation): void {
    this.#changeReservation(reservation, { lengthMs: 0 });
  }

  renewReservation(reservation: GrantedReservation): void {
    this.#changeReservation(reservation, { lengthMs: RESERVATION_MS_MAX, isRenewal: true });
  }

  /**
   * Sends one unconditional set. It has the same ordering guarantees as a batch, but is cheaper for the
   * primary.
   */
  set(
    key: string,
    value: string | Uint8Array,
    ttl: string | undefined,
    options: CallOptions,
  ): Promise<Written> {
    return this.writes.run(() => this.#client.setAlone(key, value, ttl, options)).catch(rethrowForSplit);
  }

  /** Returns how many replicas have confirmed all writes so far. It asks with a batch that writes nothing. */
  async countCopies(wantedCount: number, options: CallOptions): Promise<number> {
    const checks = [{ check: this.#absentKey, ifAbsent: true }] as const;
    const { ack } = await this.write(checks, options);
    let count = typeof ack === 'number' ? ack : 0;
    // A write waits only for the configured number of replicas, although more may have the data. So ask for
    // one more acknowledgement at a time, until a request fails.
    try {
      for (; count < wantedCount; count += 1) {
        await this.#client.batch(checks, { ack: count + 1, timeout: COPIES_TIMEOUT, signal: options.signal });
      }
    } catch (error) {
      // No further replica has confirmed in time, so the current count is the result.
      if (!isShiplogError(error)) throw error;
    }
    return count;
  }

  /** Tests whether the cluster accepts writes, by sending a batch that changes nothing. */
  takesWrites(): Promise<boolean> {
    return this.countCopies(0, { timeout: PROBE_TIMEOUT, signal: this.#dependencies.closed }).then(
      () => true,
      () => false,
    );
  }

  hasGivenUp(keys: readonly string[]): boolean {
    return this.#client.hasGivenUp(keys);
  }

  /** Resolves when every earlier write to these keys has either been applied, or can no longer be applied. */
  async resolveInDoubt(
    keys: readonly string[] | { readonly prefix: string },
    options: CallOptions,
  ): Promise<void> {
    if (this.writes.isAvailable) return this.#client.settle(keys, options);
    // The cluster is not accepting writes. If no write to these keys has an unknown outcome, the call below
    // needs no request, and succeeds within its 1 ms. Otherwise let the circuit breaker fail fast.
    await this.#client.settle(keys, { timeout: '1ms' }).catch(async () => {
      await this.writes.check();
      await this.#client.settle(keys, options);
    });
  }

  /**
   * Renews or releases a key reservation with a batch that writes nothing. Errors are ignored: reservations
   * expire anyway, and correctness depends only on the conditions of each write.
   */
  #changeReservation({ id, key }: GrantedReservation, change: ReservationRequest): void {
    const options = { timeout: PROBE_TIMEOUT, signal: this.#dependencies.closed };
    this.#client
      .batchOnTerms([{ check: key, ifAbsent: true }], { keyReservation: { ...change, id } }, options)
      .catch(() => {});
  }

  #probeWhileIdle(): void {
    const { clock, closed } = this.#dependencies;
    clock.setTimer(IDLE_PROBE_MS, () => {
      if (closed.aborted) return;
      this.reads.probeIfIdle(IDLE_PROBE_MS / 2);
      this.#probeWhileIdle();
    });
  }
}

/**
 * Encodes a binary value as base64 with Node's `Buffer`. The client library's portable encoder is much
 * slower.
 */
function inJsonForm(operation: Operation): Operation | Base64Set {
  if (!('set' in operation) || typeof operation.value === 'string') return operation;
  const { value, ...others } = operation;
  return Buffer.isBuffer(value) && !isUtf8(value)
    ? { ...others, base64: value.toString('base64') }
    : operation;
}
