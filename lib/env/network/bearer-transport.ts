import { LIMITS } from '../../base/limits.ts';
import { type Transport, type TransportRequest, type TransportResponse, readBody } from './transport.ts';

/**
 * A transport that adds an access token to each request. While tokens are rotated, not every peer accepts
 * every token. So the transport keeps sending a peer the token that it last accepted, and tries the next
 * token in the list after a 401.
 */
export class BearerTransport implements Transport {
  readonly #transport: Transport;
  readonly #tokens: () => readonly string[];
  /** Counts each peer's 401 responses. The count, modulo the number of tokens, picks the token to send. */
  readonly #refusals = new Map<string, number>();

  /**
   * @param tokens is called for each request. If it returns no token, the request has no Authorization
   * header.
   */
  constructor(transport: Transport, tokens: () => readonly string[]) {
    this.#transport = transport;
    this.#tokens = tokens;
  }

  async request(baseUrl: string, request: TransportRequest): Promise<TransportResponse> {
    const tokens = this.#tokens();
    if (tokens.length === 0) return this.#transport.request(baseUrl, request);
    // After a 401, retry with each other token. That is safe, because the peer did not execute the request. A
    // streamed body can't be sent twice, so it gets only one try.
    const triesMax = request.body === undefined || request.body instanceof Uint8Array ? tokens.length : 1;
    for (let tries = 1; ; tries += 1) {
      const refusals = this.#refusals.get(baseUrl) ?? 0;
      const authorization = `Bearer ${tokens[refusals % tokens.length]}`;
      const response = await this.#transport.request(baseUrl, {
        ...request,
        headers: { ...request.headers, authorization },
      });
      if (response.status !== 401) return response;
      // Bound the map, because a peer can announce any number of addresses.
      if (this.#refusals.size >= LIMITS.membersMax) this.#refusals.clear();
      this.#refusals.set(baseUrl, refusals + 1);
      if (tries === triesMax) return response;
      await readBody(response.body, LIMITS.controlPayloadBytesMax);
    }
  }

  close(): Promise<void> {
    return this.#transport.close();
  }
}
