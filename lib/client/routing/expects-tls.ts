import type { Channel } from '../request/channel.ts';
import { connectionFailureOf } from '../request/connection-failure.ts';
import { Exchange } from '../request/exchange.ts';

const PROBE_MS = 1_000;

/**
 * Returns whether the server at an http:// URL speaks TLS, by trying a handshake. The probe sends no token.
 *
 * Many servers with TLS close a plain connection without a response. That looks just like a node
 * that has executed a write and then crashed.
 */
export async function expectsTls(channel: Channel, url: string): Promise<boolean> {
  const { protocol, hostname, port } = new URL(url);
  if (protocol !== 'http:') return false;
  const secureUrl = `https://${hostname}:${port || 80}`;
  const exchange = new Exchange(channel, secureUrl, { totalMs: PROBE_MS, refusesRedirects: true });
  try {
    await exchange.send({ method: 'HEAD', target: '/healthz' });
    await exchange.text();
    return true;
  } catch (error) {
    return connectionFailureOf(error) === 'certificate';
  }
}
