import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { REDIRECTS_MAX, REDIRECT_STATUS, redirectTargetOf } from '../../client/request/redirect.ts';
import {
  type Transport,
  TransportError,
  type TransportRequest,
  type TransportResponse,
  readBody,
} from '../../env/network/transport.ts';
import { NodeSearch, type NodeSearchOptions } from './node-search.ts';

/**
 * Makes a list of nodes look like one node: it ignores the URL of a request, and chooses among its own.
 * It never repeats a write that may have reached a node, so no write is applied twice.
 */
export class NodeListTransport implements Transport {
  readonly #transport: Transport;
  readonly #search: NodeSearch;
  /** The node that has responded last. Reads stay with it, so they show what the command has written. */
  #current: string | undefined;

  constructor(options: NodeSearchOptions) {
    this.#transport = options.transport;
    this.#search = new NodeSearch(options);
  }

  async request(_baseUrl: string, request: TransportRequest): Promise<TransportResponse> {
    // A stream can be read only once. An import finds the primary with a probe before it streams.
    if (request.body !== undefined && !(request.body instanceof Uint8Array)) {
      this.#current ??= await this.#choose(request);
      return this.#transport.request(this.#current, request);
    }
    // Each write searches anew, because the user may have spent minutes in an editor or at a question.
    const url = (isRead(request) ? this.#current : undefined) ?? (await this.#choose(request));
    try {
      return await this.#send(url, request);
    } catch (error) {
      const isRepeatable = error instanceof TransportError && (isRead(request) || !error.mayHaveArrived);
      if (!isRepeatable || request.signal?.aborted === true) throw error;
      return this.#send(await this.#choose(request), request);
    }
  }

  close(): Promise<void> {
    return this.#transport.close();
  }

  #choose(request: TransportRequest): Promise<string> {
    // Any node takes a pause of failover, which must not wait for the failover that it is meant to prevent.
    const takesAnyNode = isRead(request) || request.target.startsWith('/admin/failover/');
    return takesAnyNode ? this.#search.forRead(request.signal) : this.#search.forWrite(request.signal);
  }

  /** Follows redirects too, because the caller does not know which node has sent them. */
  async #send(firstUrl: string, request: TransportRequest): Promise<TransportResponse> {
    const maySendToken = this.#transport.addsNoToken?.() !== true;
    let url = firstUrl;
    for (let redirects = 0; redirects <= REDIRECTS_MAX; redirects += 1) {
      const response = await this.#transport.request(url, request);
      this.#current = url;
      const location = response.status === REDIRECT_STATUS ? response.headers['location'] : undefined;
      const target = redirectTargetOf(url, location, { maySendToken });
      if (target === undefined) return response;
      await readBody(response.body, LIMITS.controlPayloadBytesMax);
      url = target;
    }
    throw new ShiplogError('no-primary', `the nodes redirect in a circle, the last one was ${url}`);
  }
}

function isRead({ method }: TransportRequest): boolean {
  return method === 'GET' || method === 'HEAD';
}
