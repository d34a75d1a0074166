/** Talks to one node, once for each call: the data calls of `client/calls`, and what operators ask for. */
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
import { Silence } from './silence.ts';
import { type StatusDocument, readStatus } from './status-document.ts';

export interface ShiplogClientOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  /** `http://host:port` */
  readonly url: string;
  /** For a whole request and its answer. */
  readonly timeoutMs?: number;
}

/** The content of a node's table at one position. */
export interface DigestDocument {
  readonly position: string;
  readonly lsn: number;
  readonly chain: number;
  readonly rowCount: number;
  /** SHA-256, hex, over all rows in the order of their keys. */
  readonly sha256: string;
  /** Are its rows as the node has written them? Null where it could not tell; nodes of 0.2 don't say it. */
  readonly isSound?: boolean | null;
}

/**
 * Longer than a node forwards a write and waits for its confirmation, so that the node's own answer comes
 * first.
 */
const TIMEOUT_MS = 15_000;
/** A digest reads the whole table. */
const DIGEST_TIMEOUT_MS = 30 * 60_000;
/** Longer than any step of a promotion may take that says nothing meanwhile. */
const PROMOTION_SILENCE_MS = 60_000;
/** Setting operations aside reads all of them and syncs a file. */
const REJOIN_TIMEOUT_MS = 5 * 60_000;
/** For a page, for all keys to be counted, and between two lines about a deletion. */
const KEYS_TIMEOUT_MS = 60_000;
/** A page with values of any size, escaped. */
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
   * Undefined where there is no such key.
   * @throws ShiplogError as the node refused, e.g. `position-lost`; TransportError where
   * there is no answer.
   */
  async get(key: string, { min }: ReadOptions = {}): Promise<ReadValue | undefined> {
    return this.#run(calls.get(key, { min }));
  }

  /**
   * Resolves once the write has reached what was asked for.
   * @throws ShiplogError as the node refused, e.g. `precondition-failed`; `outcome-unknown` where the
   * connection broke after the request was sent.
   */
  async set(key: string, value: string, options: SetOptions = {}): Promise<Written> {
    return this.#run(calls.set(key, value, options));
  }

  /**
   * Undefined where there was no such key.
   * @throws as `set`.
   */
  async del(key: string, options: WriteOptions = {}): Promise<Written | undefined> {
    return this.#run(calls.del(key, options));
  }

  /**
   * One page; `next` of it is the `after` of the one behind it.
   * @throws as `get`.
   */
  async keys(options: KeysOptions): Promise<KeysDocument> {
    return this.#run(calls.keys(options), KEYS_TIMEOUT_MS);
  }

  /**
   * How many there are.
   * @throws as `get`.
   */
  async countKeys(range: KeysRange): Promise<number> {
    return this.#run(calls.count(range), KEYS_TIMEOUT_MS);
  }

  /**
   * Says how many are deleted, again and again; the last time how many there were.
   * @throws as `set`.
   */
  async *deleteKeys(
    range: KeysRange | { readonly all: 'yes' },
    { ack }: { readonly ack?: AckLevel } = {},
  ): AsyncGenerator<number, void> {
    const silence = new Silence(this.#clock);
    let isTaken = false;
    try {
      silence.expect(KEYS_TIMEOUT_MS);
      const response = await this.#following({
        method: 'DELETE',
        target: `/keys${calls.queryOf({ ...range, ack })}`,
        headers: {},
        signal: silence.signal,
      });
      if (response.status !== 200) throw await refusalIn(response);
      isTaken = true;
      for await (const document of jsonLines(response.body)) {
        silence.expect(KEYS_TIMEOUT_MS);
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
      if (!isTaken && !mayBeCarriedOut(error)) throw error;
      if (isShiplogError(error, 'outcome-unknown')) throw error;
      throw new ShiplogError(
        'outcome-unknown',
        `${this.url} did not say how it went (${messageOf(error)}): ` +
          'a part of the keys may be deleted; run it again',
        { cause: error },
      );
    } finally {
      silence.end();
    }
  }

  /**
   * Gives a key another deadline, and leaves its value. Undefined where there is no such key.
   * @param ttl a duration, or `never`.
   * @throws as `set`.
   */
  async touch(key: string, ttl: string, options: WriteOptions = {}): Promise<Written | undefined> {
    return this.#run(calls.touch(key, ttl, options));
  }

  /**
   * Adds to a number.
   * @throws ShiplogError as `set`; `not-a-number`, `out-of-range` or `limit-reached`: it stays as it is.
   */
  async incr(key: string, options: IncrementOptions = {}): Promise<Counted> {
    return this.#run(calls.incr(key, options));
  }

  async status(): Promise<StatusDocument> {
    return readStatus(await this.#json<StatusDocument>('/status', this.#timeoutMs));
  }

  /**
   * True where the node has recovered and answers reads.
   * @throws TransportError where there is no answer.
   */
  async isHealthy(): Promise<boolean> {
    return this.#exchange({ method: 'GET', target: '/healthz', headers: {} }, async (response) => {
      await readBody(response.body, DOCUMENT_BYTES_MAX);
      return response.status === 200;
    });
  }

  /**
   * The digest of the node's table at the first end of a batch that it reaches at or after `atLsn`:
   * the answer says which.
   * @throws ShiplogError `timeout` where it doesn't get there.
   */
  async digest(atLsn: number): Promise<DigestDocument> {
    return this.#json<DigestDocument>(`/peer/digest?at=${atLsn}`, DIGEST_TIMEOUT_MS);
  }

  /**
   * Makes the node the primary, and says what happens as it happens; the last event is `promoted` or
   * `refused`, of a dry run `plan`. Leaving early, or the signal, does not stop the node.
   * @throws ShiplogError as the node refused; `outcome-unknown` where the end was not heard. After a dry
   * run, which changes nothing, `peer-protocol` or TransportError instead.
   */
  async *promote(
    { force, acceptLoss, isDryRun, expectKind }: PromoteOptions,
    signal?: AbortSignal,
  ): AsyncGenerator<PromoteEvent, void> {
    const silence = new Silence(this.#clock);
    let isTaken = false;
    try {
      silence.expect(PROMOTION_SILENCE_MS);
      const response = await this.#transport.request(this.url, {
        method: 'POST',
        target: '/promote',
        headers: { 'content-type': 'application/json', accept: 'application/x-ndjson' },
        body: Buffer.from(JSON.stringify({ force, acceptLoss, dryRun: isDryRun, expectKind })),
        signal: signal === undefined ? silence.signal : AbortSignal.any([silence.signal, signal]),
      });
      if (response.status !== 200) throw await refusalIn(response);
      isTaken = true;
      for await (const document of jsonLines(response.body)) {
        silence.expect(PROMOTION_SILENCE_MS);
        const event = readPromoteEvent(document);
        if (event === undefined) continue;
        yield event;
        if (event.type === 'promoted' || event.type === 'refused' || (isDryRun && event.type === 'plan')) {
          return;
        }
      }
      throw new ShiplogError('peer-protocol', 'the answer ended too early');
    } catch (error) {
      const mayHaveBegun = isTaken || (error instanceof TransportError && error.mayHaveArrived);
      if (isDryRun || !mayHaveBegun) throw error;
      throw new ShiplogError(
        'outcome-unknown',
        `${this.url} did not say how the promotion ended (${messageOf(error)}): ` +
          'it may be done or still under way; run it again, that finishes the job, ' +
          `and look at \`shiplog status\``,
        { cause: error },
      );
    } finally {
      silence.end();
    }
  }

  /**
   * Takes a node, by id or name, from the members of the cluster. Only the primary does.
   * @throws as `set`.
   */
  async forget(nodeIdOrName: string): Promise<void> {
    await this.#order(`/forget?node=${encodeURIComponent(nodeIdOrName)}`, this.#timeoutMs);
  }

  /**
   * Has a node that diverged set its own operations aside and follow.
   * @throws as `set`.
   */
  async rejoin(): Promise<void> {
    await this.#order('/rejoin', REJOIN_TIMEOUT_MS);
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

  async #order(target: string, timeoutMs: number): Promise<void> {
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

  /** A write whose answer is missing may have happened, and must not be called a failure. */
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
      if (!mayBeCarriedOut(error)) throw error;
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
      return await read(await this.#following({ ...request, signal: deadline.signal }));
    } finally {
      deadline.cancel();
    }
  }

  /** A replica that forwards no writes names the primary. */
  async #following(request: TransportRequest): Promise<TransportResponse> {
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

/** Undefined for what this version doesn't know: a later one may say more in between. */
function readPromoteEvent(document: unknown): PromoteEvent | undefined {
  return PROMOTE_EVENTS.has((document as { readonly type?: unknown } | null)?.type)
    ? (document as PromoteEvent)
    : undefined;
}

/** Whether a request that changes something may have done so, though it was not answered as a node would. */
function mayBeCarriedOut(error: unknown): boolean {
  if (error instanceof TransportError) return error.mayHaveArrived;
  if (!isShiplogError(error, 'peer-protocol')) return false;
  // A proxy says 503 where it reached no node, and 502 or 504 where the node's answer did not come. No
  // status: it was 200, without what a node says.
  const status = error.extra['status'];
  return status === undefined || status === 502 || status === 504;
}

const PROBLEM_BYTES_MAX = 64 * 1024;

/** Turns a node's refusal back into the error that the node raised. */
export async function refusalIn(response: TransportResponse): Promise<ShiplogError> {
  return errorFromProblem(
    response.status,
    await readBody(response.body, PROBLEM_BYTES_MAX),
    response.headers['retry-after'],
  );
}
