/** Entries in the keys of a witness: a single Shiplog node that belongs to no other cluster. */
import * as v from 'valibot';
import { validated } from '../../base/schema.ts';
import type { Transport, TransportRequest } from '../../env/network/transport.ts';
import { type WholeResponse, jsonOf, quoteService, requestWhole } from '../../env/network/whole-response.ts';
import { type FailedChecks, UnfitArbiterError } from '../arbiter.ts';
import type { ConditionalStore, Entry } from '../conditional-store.ts';

export interface WitnessStoreOptions {
  readonly transport: Transport;
  readonly origin: string;
  /** Returns the access token, or undefined if none is configured. */
  readonly token: () => Promise<string | undefined>;
}

/** A swap does not depend on the other checks of a witness, such as that of its clock. */
const RELEVANT_CHECKS = /^(certificates|table|disk-.+)$/;
const CHECK_TEXT = v.nullable(v.string(), '');
const CHECKS = v.object({
  checks: v.array(v.object({ name: v.string(), verdict: v.string(), cause: CHECK_TEXT, remedy: CHECK_TEXT })),
});
const STATUS = v.object({
  role: v.string(),
  nodeId: v.string(),
  members: v.array(v.object({ nodeId: v.string() })),
  failover: v.nullish(v.object({})),
});
const PROBLEM = v.object({ code: v.string(), detail: v.string() });

/** The tag of an entry is its ETag. */
export class WitnessStore implements ConditionalStore<string> {
  readonly #options: WitnessStoreOptions;

  constructor(options: WitnessStoreOptions) {
    this.#options = options;
  }

  async get(key: string, signal: AbortSignal): Promise<Entry<string> | null> {
    const response = await this.#call(
      { method: 'GET', target: `/get/${key}`, headers: {}, signal },
      'not-found',
    );
    if (response === null) return null;
    const { etag } = response.headers;
    if (etag === undefined) throw this.#notShiplog(response);
    return { text: response.body.toString(), tag: etag };
  }

  async put(key: string, text: string, expected: string | null, signal: AbortSignal): Promise<boolean> {
    const condition = expected === null ? { 'if-none-match': '*' } : { 'if-match': expected };
    const request = {
      method: 'POST',
      // The witness's own default may be `memory`, which a crash loses.
      target: `/set/${key}?ack=local`,
      headers: { 'content-type': 'text/plain; charset=utf-8', ...condition },
      body: Buffer.from(text),
      signal,
    };
    return (await this.#call(request, 'precondition-failed')) !== null;
  }

  /** A replica's reads may be outdated, and a failover among several witnesses could lose a swap. */
  async checkFitness(signal: AbortSignal): Promise<void> {
    const response = (await this.#call({ method: 'GET', target: '/status', headers: {}, signal }))!;
    const status = validated(STATUS, jsonOf(response));
    if (status === undefined) throw this.#notShiplog(response);
    const hasOtherMembers = status.members.some(({ nodeId }) => nodeId !== status.nodeId);
    if (status.role !== 'primary' || hasOtherMembers || status.failover != null) {
      throw new UnfitArbiterError(
        `${this.#options.origin} is part of a cluster, expected a single node: ` +
          'start a witness without follow, peers, arbiter or replicas',
      );
    }
  }

  async failedChecks(signal: AbortSignal): ReturnType<FailedChecks> {
    const response = (await this.#call({ method: 'GET', target: '/status', headers: {}, signal }))!;
    const secrets = [await this.#options.token()];
    return validated(CHECKS, jsonOf(response))
      ?.checks.filter(({ name, verdict }) => verdict === 'failed' && RELEVANT_CHECKS.test(name))
      .map(({ cause, remedy }) => ({
        cause: quoteService(cause, secrets),
        remedy: quoteService(remedy, secrets),
      }));
  }

  /** Returns a successful response, or null if the witness answers with the error `expectedCode`. */
  async #call(request: TransportRequest, expectedCode?: string): Promise<WholeResponse | null> {
    const { transport, origin } = this.#options;
    const token = await this.#options.token();
    const response = await requestWhole(transport, origin, {
      ...request,
      headers: { ...request.headers, ...(token !== undefined && { authorization: `Bearer ${token}` }) },
    });
    if (response.status === 200) return response;
    const problem = validated(PROBLEM, jsonOf(response));
    if (problem === undefined) throw this.#notShiplog(response);
    if (problem.code === expectedCode) return null;
    const advice = ['token-required', 'scope-required', 'prefix-required'].includes(problem.code)
      ? "; put one of the witness's client-write tokens into arbiterCredentialsFile"
      : '';
    const words = quoteService(`${problem.code}: ${problem.detail}`, [token]);
    throw new Error(`the witness at ${origin} answered ${response.status} ${words}${advice}`);
  }

  #notShiplog({ status }: WholeResponse): Error {
    return new Error(
      `${this.#options.origin} does not answer like a Shiplog node (status ${status}); ` +
        'the URL of another kind of arbiter begins with etcd://, kubernetes:// or s3://',
    );
  }
}
