/** A server of node:http behind TLS, and nothing else: there is no plain HTTP on its port. */
import type { ServerOptions } from 'node:http';
import type { Server } from 'node:https';
import type { SecureContextOptions } from 'node:tls';

import { assert } from '../../base/errors.ts';
import { https } from './node-http.ts';
import type { TlsCredentials } from './tls-credentials.ts';

/** @param options of the server of node:http that it is otherwise. */
export function createSecureServer(options: ServerOptions, credentials: TlsCredentials): Server {
  const server = https.createServer({
    ...options,
    ...contextOf(credentials),
    // As node:http has it: who has said all it has to say can still be answered.
    allowHalfOpen: true,
    // Until then there is no head to wait for.
    handshakeTimeout: options.headersTimeout,
    requestCert: credentials.clientCas !== undefined,
    // By the application, which knows what each request needs (see certificate-guard.ts): probes can't always
    // show a certificate, and an answer says why a client is refused, which a failed handshake does not.
    rejectUnauthorized: false,
  });
  // node:https would hand it on as if it were bad HTTP, to be answered.
  return server
    .removeAllListeners('tlsClientError')
    .on('tlsClientError', (_error, socket) => socket.destroy());
}

/** For new connections. */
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
