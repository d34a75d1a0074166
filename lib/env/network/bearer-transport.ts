import { LIMITS } from '../../base/limits.ts';
import { type Transport, type TransportRequest, type TransportResponse, readBody } from './transport.ts';

/**
 * A transport that adds an access token to each request. During a token rotation, a peer may accept only some
 * of the tokens. The transport keeps using the same token for a peer until that peer answers 401, and then
 * moves to the next token.
 */
export class BearerTransport implements Transport {
  readonly #transport: Transport;
  readonly #tokens: () => readonly string[];
  /** The number of 401 responses from each peer URL. It selects the token to send. */
  readonly #refusals = new Map<string, number>();

  /** @param tokens is called for each request. Without a token, the request has no Authorization header. */
  constructor(transport: Transport, tokens: () => readonly string[]) {
    this.#transport = transport;
    this.#tokens = tokens;
  }

  async request(baseUrl: string, request: TransportRequest): Promise<TransportResponse> {
    const tokens = this.#tokens();
    if (tokens.length === 0) return this.#transport.request(baseUrl, request);
    // A retry after a 401 is safe, because the peer did not execute the request. A streamed body can't be
    // sent twice.
    const triesMax = request.body === undefined || request.body instanceof Uint8Array ? tokens.length : 1;
    for (let tries = 1; ; tries += 1) {
      const refusals = this.#refusals.get(baseUrl) ?? 0;
      const authorization = `Bearer ${tokens[refusals % tokens.length]}`;
      const response = await this.#transport.request(baseUrl, {
        ...request,
        headers: { ...request.headers, authorization },
      });
      if (response.status !== 401) return response;
      // A peer can announce any number of URLs.
      if (this.#refusals.size >= LIMITS.membersMax) this.#refusals.clear();
      this.#refusals.set(baseUrl, refusals + 1);
      if (tries === triesMax) return response;
      await readBody(response.body, LIMITS.controlPayloadBytesMax);
    }
  }

  addsNoToken(): boolean {
    return this.#tokens().length === 0 && this.#transport.addsNoToken?.() === true;
  }

  close(): Promise<void> {
    return this.#transport.close();
  }
}
