import { isBytes } from '../calls/bytes.ts';
import type { ConnectOptions } from '../client.ts';
import type { Transport } from '../../env/network/transport.ts';

/**
 * Returns a `fetch` that sends through `transport`, with its certificates and tokens. It follows no
 * redirects.
 */
export function fetchOver(transport: Transport): NonNullable<ConnectOptions['fetch']> {
  return async (url, { method = 'GET', headers = {}, body, signal }) => {
    const { origin, pathname, search } = new URL(url);
    const request = {
      method,
      target: pathname + search,
      headers: headers as Record<string, string>,
      ...(typeof body === 'string' && { body: Buffer.from(body) }),
      ...(isBytes(body) && { body }),
      ...(signal && { signal }),
    };
    const response = await transport.request(origin, request);
    return new Response(ReadableStream.from(response.body), {
      status: response.status,
      headers: response.headers,
    });
  };
}
