import { LIMITS } from '../../base/limits.ts';
import { type Transport, readBody } from '../../env/network/transport.ts';

/**
 * Sends a request that changes nothing to the route for forwarded writes, and returns the response's status.
 * @throws TransportError if the node does not answer.
 */
export async function probePrimary(transport: Transport, url: string, signal: AbortSignal): Promise<number> {
  const response = await transport.request(url, {
    method: 'GET',
    target: '/peer/writes',
    headers: {},
    signal,
  });
  await readBody(response.body, LIMITS.controlPayloadBytesMax);
  return response.status;
}
