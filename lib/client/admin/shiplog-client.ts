/**
 * A client for a single node, without retries. It offers the reads and writes of `client/calls/calls.ts`, and the
 * calls for operators, such as status and promote.
 */
import { messageOf } from '../../base/errors.ts';
import type { Transport } from '../../env/network/transport.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import type { FailoverPauseOutcome } from '../../protocol/failover-document.ts';
import type { PromoteEvent, PromoteOptions } from '../../protocol/promotion-document.ts';
import type { UsageDocument, UsageRequest } from '../../protocol/usage-document.ts';
import type { QueuesDocument } from '../../protocol/queues-document.ts';
import { ACCEPTS_STALE } from '../../protocol/read-level.ts';
import type { TrafficDocument } from '../../protocol/traffic-document.ts';
import type {
  BatchCheck,
  BatchOperation,
  BatchWritten,
  Counted,
  IncrementOptions,
  KeysDocument,
  KeysOptions,
  KeysRange,
  ReadOptions,
  ReadValue,
  SetOptions,
  WriteOptions,
  Written,
} from '../call-types.ts';
import { type Signatures, guard } from '../calls/arguments.ts';
import { sendable } from '../calls/bytes.ts';
import { SINGLE_NODE } from '../calls/signatures.ts';
import { outcomeUnknown, protocolError } from '../errors.ts';
import type { Channel } from '../request/channel.ts';
import { Exchange, type ExchangeOptions } from '../request/exchange.ts';
import { jsonLines } from '../request/json-lines.ts';
import { type DeletionProgress, deletionProgress } from './deletion-progress.ts';
import { isResponseLost } from './lost-response.ts';
import { probePrimary } from './probe-primary.ts';
import type { StatusDocument } from './status-document.ts';
import { transportChannel } from './transport-channel.ts';
import * as calls from '../calls/calls.ts';

export interface ShiplogClientOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  /** The node's URL, as `http://host:port`. */
  readonly url: string;
  /** The time limit for a request and its whole response. */
  readonly timeoutMs?: number;
}

/** A hash of the content of a node's table at one position, for comparing nodes. */
export interface DigestDocument {
  readonly position: string;
  readonly lsn: number;
  readonly chain: number;
  readonly rowCount: number;
  /** The SHA-256 hash, in hex, of all rows in the order of their keys. */
  readonly sha256: string;
  /**
   * False if the node found damaged rows, which differ from what it wrote. Null if the node could not check.
   */
  readonly isSound?: boolean | null;
  /** The number of large collections that lack a page, with the keys of the first ones. Absent if there are none. */
  readonly damagedCollections?: { readonly count: number; readonly keys: readonly string[] };
}

/**
 * This default is longer than a node's own limit for a write, so the caller gets the node's precise error.
 */
const TIMEOUT_MS = 15_000;
/** For a digest or a usage, the node reads its whole table. */
const SCAN_TIMEOUT_MS = 30 * 60_000;
/** A working promotion sends its progress events more often than this. */
const PROMOTION_IDLE_MS = 60_000;
/** The node must first write and sync its salvage file. */
const REJOIN_TIMEOUT_MS = 5 * 60_000;
/** The timeout for a page of keys, for a count, and for each progress report of a range delete. */
const KEYS_TIMEOUT_MS = 60_000;

export class ShiplogClient {
  readonly url: string;
  readonly #channel: Channel;
  readonly #timeoutMs: number;

  static {
    guard(this.prototype, SINGLE_NODE satisfies Signatures<ShiplogClient>);
  }

  constructor(options: ShiplogClientOptions) {
    this.url = options.url;
    this.#channel = transportChannel(options.transport, options.clock);
    this.#timeoutMs = options.timeoutMs ?? TIMEOUT_MS;
  }

  /**
   * Returns the key's value, or undefined if the key does not exist.
   * @throws the node's ShiplogError, such as `position-lost`; `binary-value` if the value is not UTF-8;
   * TransportError if the node does not respond.
   */
  async get(key: string, { min }: ReadOptions = {}): Promise<ReadValue | undefined> {
    return this.#run(calls.get(key, { min }));
  }

  /** Works like `get`, and returns any value as bytes. */
  async getBytes(key: string, { min }: ReadOptions = {}): Promise<ReadValue<Uint8Array> | undefined> {
    return this.#run(calls.getBytes(key, { min }));
  }

  /**
   * Sets a key, and resolves once the write has reached the requested `ack` level.
   * @throws the node's ShiplogError, such as `precondition-failed`; `outcome-unknown` if the connection broke
   * after the request was sent.
   */
  async set(key: string, value: string | Uint8Array, options: SetOptions = {}): Promise<Written> {
    return this.#run(calls.set(key, sendable(value), options));
  }

  /**
   * Deletes a key. Returns undefined if the key did not exist.
   * @throws the same errors as `set`.
   */
  async del(key: string, options: WriteOptions = {}): Promise<Written | undefined> {
    return this.#run(calls.del(key, options));
  }

  /**
   * Carries out all operations, or none.
   * @throws the same errors as `set`.
   */
  async batch(
    operations: readonly (BatchOperation<string | Uint8Array> | BatchCheck)[],
    options: Pick<WriteOptions, 'ack'> = {},
  ): Promise<BatchWritten> {
    return this.#run(calls.batch(operations, options));
  }

  /**
   * Returns one page of keys. Pass its `next` as `after` to get the following page.
   * @throws the same errors as `get`.
   */
  async keys(options: KeysOptions): Promise<KeysDocument> {
    return this.#run(calls.keys(options), KEYS_TIMEOUT_MS);
  }

  /**
   * Counts the keys in a range.
   * @throws the same errors as `get`.
   */
  async countKeys(range: KeysRange): Promise<number> {
    return this.#run(calls.count(range), KEYS_TIMEOUT_MS);
  }

  /**
   * Returns what takes the space under a prefix.
   * @throws the same errors as `get`.
   */
  async usage(request: UsageRequest): Promise<UsageDocument> {
    const usage = await this.#json<UsageDocument>(`/usage${calls.queryOf({ ...request })}`, SCAN_TIMEOUT_MS);
    if (!Array.isArray(usage?.folders)) throw protocolError('the answer does not list the folders');
    return usage;
  }

  /** Returns the position of the primary, also if this node is a replica that lags. It needs the right to write. */
  primaryPosition(): Promise<string | undefined> {
    return probePrimary(this.#exchange({ totalMs: this.#timeoutMs }));
  }

  /**
   * Deletes the keys in a range, and yields the running count with its position. The last count is the total.
   * @throws the same errors as `set`.
   */
  async *deleteKeys(
    range: KeysRange | { readonly all: 'yes' },
    { ack }: { readonly ack?: AckLevel } = {},
  ): AsyncGenerator<DeletionProgress, void> {
    const exchange = this.#exchange({ headMs: KEYS_TIMEOUT_MS, idleMs: KEYS_TIMEOUT_MS });
    try {
      await exchange.sendExpectingOk({
        method: 'DELETE',
        target: `/keys${calls.queryOf({ ...range, ack })}`,
      });
      for await (const document of jsonLines(exchange.chunks())) {
        const { type, deleted, position, message } = (document ?? {}) as Readonly<Record<string, unknown>>;
        if (type === 'failed') {
          throw outcomeUnknown(
            `the deletion broke off after ${String(deleted)} keys: ${String(message)}; run it again`,
          );
        }
        yield deletionProgress(Number(deleted), String(position));
        if (type === 'done') return;
      }
      throw protocolError('the answer ended too early');
    } catch (error) {
      throw this.#writeError(error, 'a part of the keys may be deleted; run it again');
    }
  }

  /**
   * Changes a key's expiry and keeps its value. Returns undefined if the key does not exist.
   * @param ttl a duration, or `never`.
   * @throws the same errors as `set`.
   */
  async touch(key: string, ttl: string, options: WriteOptions = {}): Promise<Written | undefined> {
    return this.#run(calls.touch(key, ttl, options));
  }

  /**
   * Adds to the integer that a key holds.
   * @throws the same errors as `set`; `not-a-number`, `out-of-range` or `limit-reached`, which leave the key
   *   unchanged.
   */
  async incr(key: string, options: IncrementOptions = {}): Promise<Counted> {
    return this.#run(calls.incr(key, options));
  }

  traffic(): Promise<TrafficDocument> {
    return this.#json<TrafficDocument>('/traffic', this.#timeoutMs);
  }

  /** Describes the job queues of all gateways that use this node. Only the primary knows their traffic. */
  async queues(): Promise<QueuesDocument> {
    // An operator needs these figures during an outage too.
    const call = calls.document<QueuesDocument>('/queues?sites=true');
    const document = await this.#run({ ...call, headers: { ...call.headers, ...ACCEPTS_STALE } });
    if (!Array.isArray(document?.queues)) throw protocolError('the answer does not list the queues');
    return document;
  }

  async status(): Promise<StatusDocument> {
    return this.#json<StatusDocument>('/status', this.#timeoutMs);
  }

  /**
   * Returns whether the node has recovered and serves reads.
   * @throws TransportError if the node does not respond.
   */
  async isHealthy(): Promise<boolean> {
    const exchange = this.#exchange({ totalMs: this.#timeoutMs });
    await exchange.send({ method: 'GET', target: '/healthz' });
    await exchange.text();
    return exchange.status === 200;
  }

  /**
   * Returns a hash of the node's table, taken once the node has reached `atLsn`.
   *
   * The node hashes only between two batches, so it may be past `atLsn` by then. The result gives the actual
   * LSN.
   * @throws ShiplogError `timeout` if the node does not reach `atLsn` in time.
   */
  async digest(atLsn: number): Promise<DigestDocument> {
    return this.#json<DigestDocument>(`/peer/digest?at=${atLsn}`, SCAN_TIMEOUT_MS);
  }

  /**
   * Promotes the node to primary, and yields progress events. The last event is `promoted` or `refused`; in a
   * dry run it is `plan`. Ending the iteration or aborting the signal does not stop the promotion.
   * @throws one of these:
   * - the node's ShiplogError
   * - `outcome-unknown`, if the last event does not arrive
   * - `peer-protocol` or TransportError, if the last event of a dry run does not arrive
   */
  async *promote(
    { force, acceptLoss, isDryRun, expectKind }: PromoteOptions,
    signal?: AbortSignal,
  ): AsyncGenerator<PromoteEvent, void> {
    const limits = { headMs: PROMOTION_IDLE_MS, idleMs: PROMOTION_IDLE_MS, signal };
    const exchange = this.#exchange({ ...limits, refusesRedirects: true });
    try {
      await exchange.sendExpectingOk({
        method: 'POST',
        target: '/promote',
        headers: { 'content-type': 'application/json', accept: 'application/x-ndjson' },
        body: JSON.stringify({ force, acceptLoss, dryRun: isDryRun, expectKind }),
      });
      for await (const document of jsonLines(exchange.chunks())) {
        const event = readPromoteEvent(document);
        if (event === undefined) continue;
        yield event;
        if (event.type === 'promoted' || event.type === 'refused' || (isDryRun && event.type === 'plan')) {
          return;
        }
      }
      throw protocolError('the answer ended too early');
    } catch (error) {
      if (isDryRun || !isResponseLost(error)) throw error;
      throw outcomeUnknown(
        `${this.url} did not say how the promotion ended (${messageOf(error)}): ` +
          'it may be done or still under way; run it again, that finishes the job, ' +
          `and look at \`shiplog status\``,
        error,
      );
    }
  }

  /**
   * Removes a node, given by id or name, from the cluster's members. Only the primary accepts this call.
   * @throws the same errors as `set`.
   */
  async forget(nodeIdOrName: string): Promise<void> {
    await this.#command(`/forget?node=${encodeURIComponent(nodeIdOrName)}`, this.#timeoutMs);
  }

  /**
   * Tells a node to follow the primary again after their logs have diverged. The node first moves any
   * operations that the primary lacks to a salvage file.
   * @throws the same errors as `set`.
   */
  async rejoin(): Promise<void> {
    await this.#command('/rejoin', REJOIN_TIMEOUT_MS);
  }

  /**
   * Pauses automatic failover in the whole cluster. The result names the members that were not reached.
   * @throws the same errors as `set`; `bad-request` if the node has no arbiter.
   */
  async pauseFailover(): Promise<FailoverPauseOutcome> {
    return this.#changeFailover('/admin/failover/pause');
  }

  /**
   * Ends a pause of automatic failover. The result names the members that were not reached.
   * @throws the same errors as `pauseFailover`.
   */
  async resumeFailover(): Promise<FailoverPauseOutcome> {
    return this.#changeFailover('/admin/failover/resume');
  }

  /**
   * Begins all stored formats of the primary's release, which ends the way back. Only the primary accepts this.
   * @throws the same errors as `set`.
   */
  async finishUpgrade(): Promise<void> {
    await this.#command('/admin/upgrade/finish', this.#timeoutMs);
  }

  async #changeFailover(target: string): Promise<FailoverPauseOutcome> {
    const call = { ...calls.document<FailoverPauseOutcome>(target), method: 'POST', isWrite: true } as const;
    const outcome = await this.#run(call, this.#timeoutMs, 'it may have been carried out; run it again');
    if (!Array.isArray(outcome?.unreached)) throw protocolError('the answer does not list the members');
    return outcome;
  }

  async #command(target: string, timeoutMs: number): Promise<void> {
    const call = { method: 'POST', target, isWrite: true, read: () => undefined } as const;
    await this.#run(call, timeoutMs, 'it may have been carried out; `shiplog status` shows');
  }

  async #json<Document>(target: string, timeoutMs: number): Promise<Document> {
    return this.#run(calls.document<Document>(target), timeoutMs);
  }

  /** @param advice a hint for the user. It goes into the error message if the response to a write is lost. */
  async #run<Result>(
    call: calls.Call<Result>,
    timeoutMs = this.#timeoutMs,
    advice = 'the write may have been carried out; read the key to find out',
  ): Promise<Result> {
    const exchange = this.#exchange({ totalMs: timeoutMs });
    try {
      await exchange.send(call);
      return await calls.resultOf(call, exchange);
    } catch (error) {
      throw call.isWrite === true ? this.#writeError(error, advice) : error;
    }
  }

  #exchange(options: ExchangeOptions): Exchange {
    return new Exchange(this.#channel, this.url, options);
  }

  /** Returns OutcomeUnknown if a write failed because its response was lost, and otherwise the error itself. */
  #writeError(error: unknown, advice: string): unknown {
    if (!isResponseLost(error)) return error;
    return outcomeUnknown(`${this.url} did not say how it went (${messageOf(error)}): ${advice}`, error);
  }
}

const PROMOTE_EVENTS: ReadonlySet<unknown> = new Set<PromoteEvent['type']>([
  'plan',
  'step',
  'refused',
  'promoted',
]);

/** An unknown type is no error, because a later release may add progress events. */
function readPromoteEvent(document: unknown): PromoteEvent | undefined {
  return PROMOTE_EVENTS.has((document as { readonly type?: unknown } | null)?.type)
    ? (document as PromoteEvent)
    : undefined;
}
