/** Creates the HTTPS server. Its port does not accept plain HTTP. */
import type { ServerOptions } from 'node:http';
import type { Server } from 'node:https';
import type { SecureContextOptions } from 'node:tls';

import { assert } from '../../base/errors.ts';
import { https } from './node-http.ts';
import type { TlsCredentials } from './tls-credentials.ts';

/** @param options the same options that a plain node:http server would get. */
export function createSecureServer(options: ServerOptions, credentials: TlsCredentials): Server {
  const server = https.createServer({
    ...options,
    ...contextOf(credentials),
    // As in node:http, a client that has closed its sending side can still get its response.
    allowHalfOpen: true,
    // The TLS handshake needs a separate timeout, because `headersTimeout` starts only after it.
    handshakeTimeout: options.headersTimeout,
    requestCert: credentials.clientCas !== undefined,
    // certificate-guard.ts checks the client certificate on each request instead. Health probes may have
    // none, and an HTTP response can explain a refusal, which a failed handshake can't.
    rejectUnauthorized: false,
  });
  // By default, node:https would treat a TLS error as malformed HTTP, and try to respond.
  return server
    .removeAllListeners('tlsClientError')
    .on('tlsClientError', (_error, socket) => socket.destroy());
}

/** Replaces the server's credentials. Open connections keep the old ones. */
export function replaceCredentials(server: Server, credentials: TlsCredentials): void {
  server.setSecureContext(contextOf(credentials));
}

function contextOf({ identity, clientCas }: TlsCredentials): SecureContextOptions {
  assert(identity !== undefined, 'a server needs a certificate');
  return {
    cert: identity.certificates,
    key: identity.key,
    ...(clientCas !== undefined && { ca: clientCas }),
  };
}
