/**
 * Entries in the Leases of one Kubernetes namespace. The text is an annotation. The Lease's own fields stay
 * unused, because nothing in the text expires.
 */
import * as v from 'valibot';
import { validated } from '../../base/schema.ts';
import type { Transport } from '../../env/network/transport.ts';
import { type WholeResponse, jsonOf, quoteService, requestWhole } from '../../env/network/whole-response.ts';
import type { ConditionalStore, Entry } from '../conditional-store.ts';

export interface LeaseStoreOptions {
  readonly transport: Transport;
  /** The origin of the API server. */
  readonly origin: string;
  readonly namespace: string;
  /** It is called for each request, because the kubelet replaces a service account's token. */
  readonly token: () => Promise<string>;
}

const API_VERSION = 'coordination.k8s.io/v1';
const ANNOTATION = 'shiplog/record';

/** Unknown fields are kept, so that a write preserves the labels and owners that others have set. */
const LEASE = v.looseObject({
  kind: v.literal('Lease'),
  metadata: v.looseObject({
    uid: v.string(),
    resourceVersion: v.string(),
    annotations: v.optional(v.record(v.string(), v.string())),
  }),
});
const FAILURE = v.object({
  kind: v.literal('Status'),
  message: v.string(),
  reason: v.optional(v.string()),
  details: v.optional(v.object({ kind: v.optional(v.string()) })),
});

type Lease = v.InferOutput<typeof LEASE>;

/**
 * The tag of an entry is the whole Lease. A write sends back its `resourceVersion` and its `uid`. Without the
 * `uid`, the API server would create a deleted Lease anew, whatever the `resourceVersion`.
 */
export class LeaseStore implements ConditionalStore<Lease> {
  readonly #options: LeaseStoreOptions;

  constructor(options: LeaseStoreOptions) {
    this.#options = options;
  }

  async get(name: string, signal: AbortSignal): Promise<Entry<Lease> | null> {
    const lease = await this.#call('GET', `/${name}`, undefined, signal);
    return lease === null ? null : { text: lease.metadata.annotations?.[ANNOTATION] ?? null, tag: lease };
  }

  async put(name: string, text: string, expected: Lease | null, signal: AbortSignal): Promise<boolean> {
    const annotations = { ...expected?.metadata.annotations, [ANNOTATION]: text };
    const metadata = { ...expected?.metadata, name, annotations };
    const lease = { ...expected, apiVersion: API_VERSION, kind: 'Lease', metadata };
    const stored =
      expected === null
        ? await this.#call('POST', '', lease, signal)
        : await this.#call('PUT', `/${name}`, lease, signal);
    return stored !== null;
  }

  /** Returns the Lease in the response, or null if it does not exist or a write's condition did not hold. */
  async #call(
    method: string,
    path: string,
    lease: object | undefined,
    signal: AbortSignal,
  ): Promise<Lease | null> {
    const { transport, origin, namespace } = this.#options;
    const token = await this.#options.token();
    const response = await requestWhole(transport, origin, {
      method,
      target: `/apis/${API_VERSION}/namespaces/${namespace}/leases${path}`,
      headers: {
        accept: 'application/json',
        authorization: `Bearer ${token}`,
        'content-type': 'application/json',
      },
      ...(lease !== undefined && { body: Buffer.from(JSON.stringify(lease)) }),
      signal,
    });
    const json = jsonOf(response);
    const answer = validated(LEASE, json);
    if (answer !== undefined && response.status < 300) return answer;
    const failure = validated(FAILURE, json);
    if (failure?.reason === 'NotFound' && failure.details?.kind === 'leases') return null;
    if (method !== 'GET' && (failure?.reason === 'Conflict' || failure?.reason === 'AlreadyExists')) {
      return null;
    }
    throw refusal(origin, response, failure?.message, token);
  }
}

function refusal(origin: string, { status }: WholeResponse, words: string | undefined, token: string): Error {
  if (words === undefined) {
    return new Error(`${origin} does not answer like the API server of Kubernetes (status ${status})`);
  }
  const advice = status === 403 ? '; the service account needs get, create and update on leases' : '';
  return new Error(`Kubernetes at ${origin} answered ${status}: ${quoteService(words, [token])}${advice}`);
}
