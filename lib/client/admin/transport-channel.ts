import type { Transport } from '../../env/network/transport.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Channel } from '../request/channel.ts';

/** Returns a channel that sends through a transport, with the transport's certificates and tokens. */
export function transportChannel(transport: Transport, clock: Clock): Channel {
  return {
    timers: clock,
    addsNoToken: () => transport.addsNoToken?.() === true,
    async send(url, { method, target, headers = {}, body }, { signal }) {
      const response = await transport.request(url, {
        method,
        target,
        headers,
        signal,
        ...(body !== undefined && { body: typeof body === 'string' ? Buffer.from(body) : body }),
      });
      return { ...response, headers: { get: (name) => response.headers[name] } };
    },
  };
}
