/**
 * The gateway's access to the nodes. It wraps the client library in circuit breakers, to fail fast in an
 * outage.
 */
import { isUtf8 } from 'node:buffer';
import { LIMITS } from '../../../base/limits.ts';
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
} from '../../../client/index.ts';
import type { StagingAnswer, StagingStep } from '../../protocol/staging-document.ts';
import { RESERVATION_MS_MAX, type ReservationRequest } from '../../../protocol/reservation-document.ts';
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

export type Operation = (BatchOperation<string | Uint8Array> | BatchCheck) & {
  /** These two fields need `Cluster.tracksDeletes`. */
  readonly ifAbsentSince?: string;
  readonly force?: true;
};

/**
 * The timeout of a health check of the cluster. It is long enough for the client library to give up on an
 * unresponsive node and try another.
 */
const PROBE_TIMEOUT = '3s';
/** A gateway without traffic reads a key this often, so that PING and the metrics know of an outage. */
const IDLE_PROBE_MS = 4_000;
/**
 * To count replicas for WAIT, the gateway repeats a request, and each time requires one more replica to
 * confirm it. This is the timeout of each repetition.
 */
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
  /**
   * A key that the gateway never writes. To answer WAIT, the gateway sends a write request that changes
   * nothing, and counts the replicas that acknowledge it. That request contains only the condition "this key
   * does not exist".
   */
  readonly #absentKey: string;
  readonly #dependencies: BreakerDependencies;

  constructor(
    client: GatewayClient,
    nearCache: NearCache | undefined,
    gatewayPrefix: string,
    dependencies: BreakerDependencies & { readonly warn: (message: string) => void },
  ) {
    // The gateway's health checks use this key to test whether the cluster serves reads and writes. The test
    // write only checks a condition, and stores nothing. The key is in Redis database 0, so the gateway's
    // access token needs no extra permission.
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
   * Runs a read. If the cluster has lost a write that this gateway has seen, for example through a restore
   * from a backup, the read fails with `PositionLost`. Redis clients can't handle that error, so this method
   * retries the read, up to `REPEATS_MAX` times.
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
   * Returns the cluster's current time. The client library usually computes it without contacting a node, so
   * a success does not prove that the cluster is up. That is why the result is not reported to the circuit
   * breaker (`reads`).
   */
  async nowMs(): Promise<number> {
    if (!this.reads.isAvailable) await this.reads.check();
    return this.#client.now();
  }

  /**
   * Returns true if the cluster allows large collections to be split into pages. This may cost a request for
   * the cluster's status. Right after `nowMs()` or `primaryRoute.isOpen()` it costs none, because those calls
   * cache the status.
   */
  allowsPages(): Promise<boolean> {
    return this.#client.allowsFormat('pages');
  }

  /**
   * Returns true if all nodes support the consumer groups of streams. It needs no request if the cluster's
   * status is already cached.
   */
  allowsGroups(): Promise<boolean> {
    return this.#client.allMembersKnow('groups');
  }

  tracksDeletes(): Promise<boolean> {
    return this.#client.allMembersKnow('recentDeletes');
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
   * Sends a batch of operations as one atomic write.
   *
   * An earlier write to the same keys may have timed out, and still be on its way to the primary. The client
   * library first makes sure that such a write can't arrive late and overwrite this batch.
   * @throws SplitAndRetry if the operations are too many or too large for one batch.
   */
  async write(
    operations: readonly Operation[],
    options: CallOptions & { readonly [RECORDER]?: WriteRecorder },
    terms: BatchTerms = {},
  ): Promise<BatchWritten> {
    checkKeyCount(operations.length, LIMITS.batchOperationsMax);
    // PUBLISH is stored as a write to the channel's key. The client library normally sends writes of the same
    // key one at a time, so each message would need its own disk sync. `anyKeyUnder` lifts that rule for the
    // keys under the channels' prefix.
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
   * Sets one key unconditionally. This is cheaper for the primary than a batch with one operation. Like a
   * batch, the request is sent at once, and is never merged with other writes.
   */
  set(
    key: string,
    value: string | Uint8Array,
    ttl: string | undefined,
    options: CallOptions,
  ): Promise<Written> {
    return this.writes.run(() => this.#client.setAlone(key, value, ttl, options)).catch(rethrowForSplit);
  }

  /**
   * Returns how many replicas have all writes so far, as WAIT does. To find out, it sends write requests that
   * change nothing, and sees how many replicas acknowledge them.
   */
  async countCopies(wantedCount: number, options: CallOptions): Promise<number> {
    const checks = [{ check: this.#absentKey, ifAbsent: true }] as const;
    const { ack } = await this.write(checks, options);
    let count = typeof ack === 'number' ? ack : 0;
    // The response above confirms only as many replicas as a write is configured to wait for, but more may be
    // up to date. To count them, repeat the request, and require one more replica each time. Stop at
    // `wantedCount`, or when a request fails.
    try {
      for (; count < wantedCount; count += 1) {
        await this.#client.batch(checks, { ack: count + 1, timeout: COPIES_TIMEOUT, signal: options.signal });
      }
    } catch (error) {
      // The request fails with a ShiplogError if no further replica confirms it in time. That just ends the
      // counting: the result is the number of replicas that have confirmed so far.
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

  /**
   * A write that has timed out or was aborted may still take effect later. This waits until each such write
   * from this gateway to `keys` has either taken effect, or never can.
   */
  async resolveInDoubt(
    keys: readonly string[] | { readonly prefix: string },
    options: CallOptions,
  ): Promise<void> {
    if (this.writes.isAvailable) return this.#client.settle(keys, options);
    // The cluster is not accepting writes, so a request to it could hang. `settle` needs no request if the
    // gateway already knows how its earlier writes to these keys ended, so try it with a 1 ms timeout. If
    // that fails, try again with the full timeout, but only if the outage is over. Otherwise `check` throws.
    await this.#client.settle(keys, { timeout: '1ms' }).catch(async () => {
      await this.writes.check();
      await this.#client.settle(keys, options);
    });
  }

  /**
   * Asks the primary to renew or release this gateway's reservation of some keys. The request is a batch that
   * writes nothing.
   *
   * Errors are safe to ignore. If a release fails, the reservation expires by itself. If a renewal fails,
   * another gateway may change the keys, but the primary detects that conflict when this gateway commits.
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
