import { PROBE_HEADER } from '../../protocol/import-headers.ts';
import type { Exchange } from '../request/exchange.ts';

/**
 * Asks for the primary. A replica redirects the request, so `exchange.url` is then the URL of the primary.
 * The probe goes to `/import`, because proxies send that to the primary, and any token that may write may call it.
 * @returns the primary's position, or undefined if the response does not name it.
 */
export async function probePrimary(exchange: Exchange, query = ''): Promise<string | undefined> {
  await exchange.sendExpectingOk({
    method: 'POST',
    target: `/import${query}`,
    headers: { [PROBE_HEADER]: 'primary' },
    body: '',
  });
  await exchange.text();
  return exchange.headers.get('shiplog-position') ?? undefined;
}
