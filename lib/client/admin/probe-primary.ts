import type { Exchange } from '../request/exchange.ts';

/**
 * Sends an empty import, which writes nothing. A replica redirects it, so `exchange.url` is then the URL of
 * the primary.
 * @returns the primary's position, or undefined if the response does not name it.
 */
export async function probePrimary(exchange: Exchange, query = ''): Promise<string | undefined> {
  await exchange.sendExpectingOk({ method: 'POST', target: `/import${query}`, body: '' });
  await exchange.text();
  return exchange.headers.get('shiplog-position') ?? undefined;
}
