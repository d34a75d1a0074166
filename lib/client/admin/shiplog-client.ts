/**
 * A client for a single node, without retries. It offers the reads and writes of `client/calls`, and the
 * calls for operators, such as status and promote.
 */
import type { AckLevel } from '../../protocol/ack-level.ts';
import { ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import { errorFromProblem } from '../../protocol/problem.ts';
import type { PromoteEvent, PromoteOptions } from '../../protocol/promotion-document.ts';
import type {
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
import * as calls from '../calls.ts';
import { type Clock, deadlineAfter } from '../../env/time/clock.ts';
import {
  type Transport,
  TransportError,
  type TransportRequest,
  type TransportResponse,
  readBody,
} from '../../env/network/transport.ts';
import { jsonLines } from './json-lines.ts';
import { IdleTimeout } from './idle-timeout.ts';
import { type StatusDocument, readStatus } from './status-document.ts';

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
  /** SHA-256, hex, over all rows in the order of their keys. */
  readonly sha256: string;
  /**
   * False if the node found damaged rows, which differ from what it wrote. Null if the node could not check.
   * Nodes of version 0.2 omit this field.
   */
  readonly isSound?: boolean | null;
}

/**
 * The default timeout of a request. A node has its own time limit for a write, and this timeout is longer. So
 * when a write is slow, the caller gets the node's precise error instead of a plain client timeout.
 */
const TIMEOUT_MS = 15_000;
/** The timeout for a digest is long, because the node reads its whole table. */
const DIGEST_TIMEOUT_MS = 30 * 60_000;
/**
 * The client stops waiting for a promotion after this long without a progress event. A working promotion
 * sends its events more often.
 */
const PROMOTION_IDLE_MS = 60_000;
/**
 * The timeout for `rejoin`. It is long, because the node must first read all operations that the primary
 * lacks, save them in a salvage file, and sync that file.
 */
const REJOIN_TIMEOUT_MS = 5 * 60_000;
/**
 * The timeout for requests on a range of keys. It limits:
 *
 * - listing one page of keys
 * - counting keys
 * - the wait for each progress report while a range is deleted
 */
const KEYS_TIMEOUT_MS = 60_000;
/**
 * The client reads at most this many bytes of a response. That is enough for a page of keys with the largest
 * values, even after JSON escaping.
 */
const DOCUMENT_BYTES_MAX = 128 * 1024 * 1024;
const REDIRECTS_MAX = 3;

export class ShiplogClient {
  readonly url: string;
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #timeoutMs: number;

  constructor(options: ShiplogClientOptions) {
    this.url = options.url;
    this.#transport = options.transport;
    this.#clock = options.clock;
    this.#timeoutMs = options.timeoutMs ?? TIMEOUT_MS;
  }

  /**
   * Returns the key's value, or undefined if the key does not exist.
   * @throws the node's ShiplogError, such as `position-lost`; TransportError if the node does not respond.
   */
  async get(key: string, { min }: ReadOptions = {}): Promise<ReadValue | undefined> {
    return this.#run(calls.get(key, { min }));
  }

  /**
   * Sets a key, and resolves once the write has reached the requested `ack` level.
   * @throws the node's ShiplogError, such as `precondition-failed`; `outcome-unknown` if the connection broke
   * after the request was sent.
   */
  async set(key: string, value: string, options: SetOptions = {}): Promise<Written> {
    return this.#run(calls.set(key, value, options));
  }

  /**
   * Deletes a key. Returns undefined if the key did not exist.
   * @throws the same errors as `set`.
   */
  async del(key: string, options: WriteOptions = {}): Promise<Written | undefined> {
    return this.#run(calls.del(key, options));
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
   * Deletes the keys in a range, and yields the running count. The last count is the total.
   * @throws the same errors as `set`.
   */
  async *deleteKeys(
    range: KeysRange | { readonly all: 'yes' },
    { ack }: { readonly ack?: AckLevel } = {},
  ): AsyncGenerator<number, void> {
    const idle = new IdleTimeout(this.#clock);
    let isAccepted = false;
    try {
      idle.restart(KEYS_TIMEOUT_MS);
      const response = await this.#requestWithRedirects({
        method: 'DELETE',
        target: `/keys${calls.queryOf({ ...range, ack })}`,
        headers: {},
        signal: idle.signal,
      });
      if (response.status !== 200) throw await refusalIn(response);
      isAccepted = true;
      for await (const document of jsonLines(response.body)) {
        idle.restart(KEYS_TIMEOUT_MS);
        const { type, deleted, message } = document as {
          readonly type?: unknown;
          readonly deleted?: unknown;
          readonly message?: unknown;
        };
        if (type === 'failed') {
          throw new ShiplogError(
            'outcome-unknown',
            `the deletion broke off after ${String(deleted)} keys: ${String(message)}; run it again`,
          );
        }
        yield Number(deleted);
        if (type === 'done') return;
      }
      throw new ShiplogError('peer-protocol', 'the answer ended too early');
    } catch (error) {
      if (!isAccepted && !mayHaveExecuted(error)) throw error;
      if (isShiplogError(error, 'outcome-unknown')) throw error;
      throw new ShiplogError(
        'outcome-unknown',
        `${this.url} did not say how it went (${messageOf(error)}): ` +
          'a part of the keys may be deleted; run it again',
        { cause: error },
      );
    } finally {
      idle.cancel();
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
   * @throws one of these:
   * - the same errors as `set`
   * - `not-a-number`, `out-of-range` or `limit-reached`. After these three, the key is unchanged.
   */
  async incr(key: string, options: IncrementOptions = {}): Promise<Counted> {
    return this.#run(calls.incr(key, options));
  }

  async status(): Promise<StatusDocument> {
    return readStatus(await this.#json<StatusDocument>('/status', this.#timeoutMs));
  }

  /**
   * Returns whether the node has recovered and serves reads.
   * @throws TransportError if the node does not respond.
   */
  async isHealthy(): Promise<boolean> {
    return this.#exchange({ method: 'GET', target: '/healthz', headers: {} }, async (response) => {
      await readBody(response.body, DOCUMENT_BYTES_MAX);
      return response.status === 200;
    });
  }

  /**
   * Returns a hash of the node's table, taken once the node has reached `atLsn`.
   *
   * The node hashes only between two batches, so it may be past `atLsn` by then. The result gives the actual
   * LSN.
   * @throws ShiplogError `timeout` if the node does not reach `atLsn` in time.
   */
  async digest(atLsn: number): Promise<DigestDocument> {
    return this.#json<DigestDocument>(`/peer/digest?at=${atLsn}`, DIGEST_TIMEOUT_MS);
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
    const idle = new IdleTimeout(this.#clock);
    let isAccepted = false;
    try {
      idle.restart(PROMOTION_IDLE_MS);
      const response = await this.#transport.request(this.url, {
        method: 'POST',
        target: '/promote',
        headers: { 'content-type': 'application/json', accept: 'application/x-ndjson' },
        body: Buffer.from(JSON.stringify({ force, acceptLoss, dryRun: isDryRun, expectKind })),
        signal: signal === undefined ? idle.signal : AbortSignal.any([idle.signal, signal]),
      });
      if (response.status !== 200) throw await refusalIn(response);
      isAccepted = true;
      for await (const document of jsonLines(response.body)) {
        idle.restart(PROMOTION_IDLE_MS);
        const event = readPromoteEvent(document);
        if (event === undefined) continue;
        yield event;
        if (event.type === 'promoted' || event.type === 'refused' || (isDryRun && event.type === 'plan')) {
          return;
        }
      }
      throw new ShiplogError('peer-protocol', 'the answer ended too early');
    } catch (error) {
      const mayHaveBegun = isAccepted || (error instanceof TransportError && error.mayHaveArrived);
      if (isDryRun || !mayHaveBegun) throw error;
      throw new ShiplogError(
        'outcome-unknown',
        `${this.url} did not say how the promotion ended (${messageOf(error)}): ` +
          'it may be done or still under way; run it again, that finishes the job, ' +
          `and look at \`shiplog status\``,
        { cause: error },
      );
    } finally {
      idle.cancel();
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
   * Makes a node whose log has diverged follow the primary again. Any operations that the primary does not
   * have are first moved to a salvage file.
   * @throws the same errors as `set`.
   */
  async rejoin(): Promise<void> {
    await this.#command('/rejoin', REJOIN_TIMEOUT_MS);
  }

  #run<Result>(call: calls.Call<Result>, timeoutMs = this.#timeoutMs): Promise<Result> {
    const { method, target, headers = {}, body } = call;
    const request = { method, target, headers, ...(body !== undefined && { body: Buffer.from(body) }) };
    const read = async (response: TransportResponse): Promise<Result> => {
      if (response.status !== 200) return calls.refused(call, await refusalIn(response));
      return call.read(
        (await readBody(response.body, DOCUMENT_BYTES_MAX)).toString('utf8'),
        new Map(Object.entries(response.headers)),
      );
    };
    return call.isWrite === true
      ? this.#write(request, read, { timeoutMs })
      : this.#exchange(request, read, timeoutMs);
  }

  async #command(target: string, timeoutMs: number): Promise<void> {
    const read = async (response: TransportResponse): Promise<void> => {
      if (response.status !== 200) throw await refusalIn(response);
      await readBody(response.body, DOCUMENT_BYTES_MAX);
    };
    await this.#write({ method: 'POST', target, headers: {} }, read, {
      timeoutMs,
      hint: 'it may have been carried out; `shiplog status` shows',
    });
  }

  async #json<Document>(target: string, timeoutMs: number): Promise<Document> {
    return this.#run(calls.document<Document>(target), timeoutMs);
  }

  /**
   * Sends a write. If its response is lost, the write may have happened, so this throws `outcome-unknown`.
   */
  async #write<Answer>(
    request: TransportRequest,
    read: (response: TransportResponse) => Promise<Answer>,
    {
      timeoutMs = this.#timeoutMs,
      hint = 'the write may have been carried out; read the key to find out',
    }: { readonly timeoutMs?: number; readonly hint?: string } = {},
  ): Promise<Answer> {
    try {
      return await this.#exchange(request, read, timeoutMs);
    } catch (error) {
      if (!mayHaveExecuted(error)) throw error;
      throw new ShiplogError(
        'outcome-unknown',
        `${this.url} did not say how it went (${messageOf(error)}): ${hint}`,
        { cause: error },
      );
    }
  }

  async #exchange<Answer>(
    request: TransportRequest,
    read: (response: TransportResponse) => Promise<Answer>,
    timeoutMs: number = this.#timeoutMs,
  ): Promise<Answer> {
    const deadline = deadlineAfter(
      this.#clock,
      timeoutMs,
      () => new Error(`no answer within ${timeoutMs} ms`),
    );
    try {
      return await read(await this.#requestWithRedirects({ ...request, signal: deadline.signal }));
    } finally {
      deadline.cancel();
    }
  }

  /**
   * Sends a request and follows redirects. A replica that does not forward writes redirects them to the
   * primary.
   */
  async #requestWithRedirects(request: TransportRequest): Promise<TransportResponse> {
    let response = await this.#transport.request(this.url, request);
    for (let redirects = 0; response.status === 307 && redirects < REDIRECTS_MAX; redirects += 1) {
      const { location } = response.headers;
      if (location === undefined) break;
      await readBody(response.body, DOCUMENT_BYTES_MAX);
      response = await this.#transport.request(new URL(location).origin, request);
    }
    return response;
  }
}

const PROMOTE_EVENTS: ReadonlySet<unknown> = new Set<PromoteEvent['type']>([
  'plan',
  'step',
  'refused',
  'promoted',
]);

/**
 * Returns the document as a promotion event, or undefined if its type is unknown. An unknown type is no
 * error, because a later release may add progress events.
 */
function readPromoteEvent(document: unknown): PromoteEvent | undefined {
  return PROMOTE_EVENTS.has((document as { readonly type?: unknown } | null)?.type)
    ? (document as PromoteEvent)
    : undefined;
}

/** Returns whether a write may have been executed although no valid response came from the node. */
function mayHaveExecuted(error: unknown): boolean {
  if (error instanceof TransportError) return error.mayHaveArrived;
  if (!isShiplogError(error, 'peer-protocol')) return false;
  // The response was not in a node's format. Its status tells what may have happened to the write:
  // - 502 or 504 from a proxy: a node may have executed it, and the response was lost.
  // - 503 from a proxy: no node got it.
  // - No status in the error: the response was an unreadable 200, so it may have been executed.
  const status = error.extra['status'];
  return status === undefined || status === 502 || status === 504;
}

const PROBLEM_BYTES_MAX = 64 * 1024;

/** Reads a node's error response, and rebuilds the ShiplogError that the node raised. */
export async function refusalIn(response: TransportResponse): Promise<ShiplogError> {
  return errorFromProblem(
    response.status,
    await readBody(response.body, PROBLEM_BYTES_MAX),
    response.headers['retry-after'],
  );
}
