/** Channels on Node's own modules. `fetch` can't be told to trust another CA, and costs more for each request. */
import { CodedError } from '../../base/coded-error.ts';
import type { Channel, HttpResponse } from './channel.ts';
import { transportErrorOf } from './connection-failure.ts';

/** The client closes an idle connection after this long, which is before a node would close it. */
export const IDLE_CONNECTION_MS = 60_000;

/**
 * Returns a channel that trusts `ca` in addition to the runtime's default CAs.
 * @param plain the channel to use for http:// URLs.
 * @throws the errors of `trustedCas`.
 */
export function privateCaChannel(ca: string | Uint8Array, plain: Channel): Channel {
  return channelOf('https:', plain, trustedCas(ca));
}

/**
 * Returns the runtime's default CAs and `ca`.
 * @throws ShiplogError `bad-config` if `ca` holds no certificate, or if the runtime lacks `node:tls`.
 */
export function trustedCas(ca: string | Uint8Array): string[] {
  const pem = ca instanceof Uint8Array ? new TextDecoder().decode(ca) : ca;
  if (!pem.includes('CERTIFICATE-----')) {
    throw new CodedError(
      'bad-config',
      "ca holds no certificate, expected a PEM file's content, not its path",
    );
  }
  if (typeof globalThis.process?.getBuiltinModule !== 'function') {
    throw new CodedError('bad-config', 'ca needs Node.js 20.16 or later: here, let the runtime trust the CA');
  }
  const tls = process.getBuiltinModule('node:tls');
  return [...(tls.getCACertificates?.('default') ?? tls.rootCertificates), pem];
}

/** Returns a channel that uses `fallback` only if the runtime lacks `node:http`. */
export function nodeChannel(fallback: Channel): Channel {
  if (typeof globalThis.process?.getBuiltinModule !== 'function') return fallback;
  return channelOf('https:', channelOf('http:', fallback));
}

/** Returns a channel for the URLs of one scheme. It leaves the others to `plain`. */
function channelOf(scheme: 'http:' | 'https:', plain: Channel, ca?: string[]): Channel {
  const { Agent, request: open } =
    scheme === 'https:' ? process.getBuiltinModule('node:https') : process.getBuiltinModule('node:http');
  const options = { keepAlive: true, timeout: IDLE_CONNECTION_MS, ca };
  const agent = new Agent(options);
  return {
    timers: plain.timers,
    send(url, request, abort) {
      if (!url.startsWith(scheme)) return plain.send(url, request, abort);
      const { signal } = abort;
      const { method, target, headers, body } = request;
      return new Promise<HttpResponse>((resolve, reject) => {
        const outgoing = open(url + target, { method, headers, agent, signal }, (incoming) =>
          resolve({
            status: incoming.statusCode!,
            headers: { get: (name) => incoming.headers[name]?.toString() },
            body: bodyOf(incoming, url),
          }),
        );
        outgoing.on('error', (error) => reject(transportErrorOf(url, error)));
        outgoing.end(body);
      });
    },
  };
}

async function* bodyOf(incoming: AsyncIterable<Uint8Array>, url: string): AsyncGenerator<Uint8Array> {
  try {
    yield* incoming;
  } catch (error) {
    throw transportErrorOf(url, error, { hasArrived: true });
  }
}
