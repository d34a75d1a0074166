import { LIMITS } from '../../base/limits.ts';
import { type Transport, type TransportRequest, type TransportResponse, readBody } from './transport.ts';

/**
 * A transport whose requests bear an access token. While tokens are replaced, nodes know different ones: each
 * peer is shown the one that it took last, and where it refuses that, the next one.
 */
export class BearerTransport implements Transport {
  readonly #transport: Transport;
  readonly #tokens: () => readonly string[];
  /** By peer, how often it has refused one. */
  readonly #refusals = new Map<string, number>();

  /** `tokens` is asked for each request; without any, nothing is shown. */
  constructor(transport: Transport, tokens: () => readonly string[]) {
    this.#transport = transport;
    this.#tokens = tokens;
  }

  async request(baseUrl: string, request: TransportRequest): Promise<TransportResponse> {
    const tokens = this.#tokens();
    if (tokens.length === 0) return this.#transport.request(baseUrl, request);
    // A body that flows can't be sent again; nobody has looked at any other.
    const triesMax = request.body === undefined || request.body instanceof Uint8Array ? tokens.length : 1;
    for (let tries = 1; ; tries += 1) {
      const refusals = this.#refusals.get(baseUrl) ?? 0;
      const authorization = `Bearer ${tokens[refusals % tokens.length]}`;
      const response = await this.#transport.request(baseUrl, {
        ...request,
        headers: { ...request.headers, authorization },
      });
      if (response.status !== 401) return response;
      // A peer may name addresses without end.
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
