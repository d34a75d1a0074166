import { READ_HEADER } from '../../protocol/read-level.ts';
import type { Channel } from '../request/channel.ts';
import { Exchange } from '../request/exchange.ts';
import { EMPTY_READ } from './cluster-facts.ts';
import type { Probe } from './read-router.ts';
import type { TokenSource } from './token-source.ts';

/** A probe of a silent node delays the end of a program by at most this time. */
const PROBE_MS = 1_000;

/**
 * Returns a probe that reads no keys. `/readyz` would not do: a primary that has been replaced passes it, and a proxy
 * may pass only data calls.
 */
export function readProbe(channel: Channel, tokens: TokenSource): Probe {
  return async (url, level, min) => {
    const headers = {
      ...EMPTY_READ.headers,
      [READ_HEADER]: level,
      ...(min !== undefined && { 'shiplog-min-position': min }),
    };
    try {
      const options = { token: tokens.current(), totalMs: PROBE_MS, refusesRedirects: true };
      const exchange = new Exchange(channel, url, options);
      await exchange.send({ ...EMPTY_READ, headers });
      // This throws on the placeholder page of a proxy.
      EMPTY_READ.read(await exchange.bytes(), exchange.headers);
      return exchange.status === 200 && (level === 'any' || exchange.headers.get('shiplog-step') == null);
    } catch {
      return false;
    }
  };
}
