/** Entries in etcd 3.4 or later, through the JSON gateway on its client port. */
import * as v from 'valibot';
import { messageOf } from '../../base/errors.ts';
import { validated } from '../../base/schema.ts';
import type { Transport } from '../../env/network/transport.ts';
import { type WholeResponse, jsonOf, quoteService, requestWhole } from '../../env/network/whole-response.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import type { EtcdUser } from '../arbiter-credentials.ts';
import type { ConditionalStore, Entry } from '../conditional-store.ts';

export interface EtcdStoreOptions {
  readonly clock: Clock;
  readonly transport: Transport;
  /** The origins of the members of one etcd cluster. */
  readonly endpoints: readonly string[];
  readonly user: () => Promise<EtcdUser | undefined>;
}

/** A read asks one more endpoint each time that this long has passed without an answer. */
const NEXT_ENDPOINT_AFTER_MS = 150;

// The gateway leaves out each field that has its default value, such as `false` or an empty list.
const HEADER = v.object({ revision: v.string() });
const RANGE = v.object({
  header: HEADER,
  kvs: v.optional(v.array(v.object({ value: v.optional(v.string(), '') })), []),
});
const TRANSACTION = v.object({ header: HEADER, succeeded: v.optional(v.boolean(), false) });
const SIGN_IN = v.object({ token: v.string() });
const FAILURE = v.object({ message: v.string() });

/** What to do about the refusals whose words don't say it. */
const ADVICE = [
  ['user name is empty', '; put USER:PASSWORD into arbiterCredentialsFile'],
  [
    'invalid user ID or password',
    '; in USER:PASSWORD, spaces, quotation marks and # are a part of the password',
  ],
  ['permission denied', '; the user needs readwrite on the key, and on the key with the suffix .probe'],
  ['CommonName', '; use a client certificate without a common name'],
] as const;

/** The tag of an entry is its value in base64. Unlike a revision, it means the same after etcd was wiped. */
export class EtcdStore implements ConditionalStore<string> {
  readonly #options: EtcdStoreOptions;
  /** The endpoint that has answered the last read. */
  #endpoint: string;
  #token: string | undefined;

  constructor(options: EtcdStoreOptions) {
    this.#options = options;
    this.#endpoint = options.endpoints[0]!;
  }

  async get(key: string, signal: AbortSignal): Promise<Entry<string> | null> {
    // A range request is linearizable by default: a member without a quorum does not answer it.
    const { kvs } = await this.#askAny(signal, (endpoint, signal) =>
      this.#call(endpoint, '/v3/kv/range', { key: base64(key) }, RANGE, signal),
    );
    const value = kvs[0]?.value;
    return value === undefined ? null : { text: Buffer.from(value, 'base64').toString(), tag: value };
  }

  async put(key: string, text: string, expected: string | null, signal: AbortSignal): Promise<boolean> {
    const condition =
      expected === null ? { target: 'CREATE', create_revision: '0' } : { target: 'VALUE', value: expected };
    const transaction = {
      compare: [{ key: base64(key), result: 'EQUAL', ...condition }],
      success: [{ request_put: { key: base64(key), value: base64(text) } }],
    };
    // A write goes to one endpoint only. A second copy could lose against the first, and report a conflict.
    return (await this.#call(this.#endpoint, '/v3/kv/txn', transaction, TRANSACTION, signal)).succeeded;
  }

  /** Returns the first answer. A member that is frozen delays one read, and is then no longer asked first. */
  async #askAny<Answer>(
    signal: AbortSignal,
    ask: (endpoint: string, signal: AbortSignal) => Promise<Answer>,
  ): Promise<Answer> {
    const { clock, endpoints } = this.#options;
    const answered = new AbortController();
    const untilAnswered = AbortSignal.any([signal, answered.signal]);
    const attempts = [...new Set([this.#endpoint, ...endpoints])].map(async (endpoint, index) => {
      if (index > 0) await sleep(clock, index * NEXT_ENDPOINT_AFTER_MS, untilAnswered);
      return { endpoint, answer: await ask(endpoint, untilAnswered) };
    });
    try {
      const { endpoint, answer } = await Promise.any(attempts);
      this.#endpoint = endpoint;
      return answer;
    } catch (error) {
      // After a restore, etcd does not refuse a token from its lost future, but lets the request hang.
      this.#token = undefined;
      const reasons = new Set((error as AggregateError).errors.map(reasonOf));
      throw new Error([...reasons].toSorted().join('; '), { cause: error });
    } finally {
      answered.abort();
    }
  }

  async #call<Answer>(
    endpoint: string,
    target: string,
    request: object,
    schema: v.GenericSchema<unknown, Answer>,
    signal: AbortSignal,
  ): Promise<Answer> {
    let response = await this.#post(endpoint, target, request, this.#token, signal);
    // A token is missing at first, and expires later. etcd has not executed a request that it refuses.
    if ([400, 401, 403].includes(response.status) && (await this.#signIn(endpoint, signal))) {
      response = await this.#post(endpoint, target, request, this.#token, signal);
    }
    return answerOf(endpoint, response, schema, this.#token);
  }

  /** Fetches a new token. Returns false if no user is configured. */
  async #signIn(endpoint: string, signal: AbortSignal): Promise<boolean> {
    const user = await this.#options.user();
    if (user === undefined) return false;
    this.#token = undefined;
    const response = await this.#post(endpoint, '/v3/auth/authenticate', user, undefined, signal);
    this.#token = answerOf(endpoint, response, SIGN_IN, user.password).token;
    return true;
  }

  #post(
    endpoint: string,
    target: string,
    request: object,
    token: string | undefined,
    signal: AbortSignal,
  ): Promise<WholeResponse> {
    return requestWhole(this.#options.transport, endpoint, {
      method: 'POST',
      target,
      headers: { 'content-type': 'application/json', ...(token !== undefined && { authorization: token }) },
      body: Buffer.from(JSON.stringify(request)),
      signal,
    });
  }
}

function answerOf<Answer>(
  endpoint: string,
  response: WholeResponse,
  schema: v.GenericSchema<unknown, Answer>,
  secret: string | undefined,
): Answer {
  const json = jsonOf(response);
  const answer = response.status === 200 ? validated(schema, json) : undefined;
  if (answer !== undefined) return answer;
  if (response.status === 200 || response.status === 404) {
    throw new Error(
      `${endpoint} does not answer like etcd (status ${response.status}): expected the client port of ` +
        'etcd 3.4 or later, with its JSON gateway on (enable-grpc-gateway)',
    );
  }
  const words = quoteService(validated(FAILURE, json)?.message ?? response.body.toString(), [secret]);
  const advice = ADVICE.find(([refusal]) => words.includes(refusal))?.[1] ?? '';
  throw new Error(`etcd at ${endpoint} answered ${response.status}: ${words}${advice}`);
}

function reasonOf(error: unknown): string {
  // The transport may suggest a URL with https:// or http://, but such a URL would name a witness.
  return messageOf(error)
    .replace('begins with https://', 'begins with etcd+https://')
    .replace('begins with http://', 'begins with etcd://');
}

function base64(text: string): string {
  return Buffer.from(text).toString('base64');
}
