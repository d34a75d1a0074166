/**
 * What other nodes of the cluster would make of this node's certificate: they are taken to have the same CAs,
 * and it connects with itself, in memory. So OpenSSL judges all that it will judge then: signatures, dates,
 * names, and what a CA allows a certificate to be used for.
 */
import { duplexPair } from 'node:stream';
import { type TLSSocket, connect, createSecureContext, createServer, getCACertificates } from 'node:tls';
import { reasonOf, serverNameOf } from '../../env/network/tls-client.ts';
import type { TlsCredentials, TlsIdentity } from '../../env/network/tls-credentials.ts';

const NO_CLIENT =
  'a CA in clientCaFile has to sign it, for clients, too, ' +
  'and it has to name the scopes replication and client-write';

export interface TrialOptions {
  readonly identity: TlsIdentity;
  readonly cas: Pick<TlsCredentials, 'serverCas' | 'clientCas'>;
  /** Under which others reach this node. */
  readonly url: string;
  /**
   * Whether a node lets this connection do what another node needs. Asked only where nodes ask for
   * certificates.
   */
  readonly allowsNode: (client: TLSSocket) => boolean;
}

/**
 * Why others will refuse the certificate: as that of a server, or else as that of a client. Undefined where
 * they won't.
 */
export async function refusalOf({
  identity,
  cas: { serverCas, clientCas },
  url,
  allowsNode,
}: TrialOptions): Promise<string | undefined> {
  const host = new URL(url).hostname.replace(/^\[|\]$/g, '');
  const shown = { cert: identity.certificates, key: identity.key };
  const [near, far] = duplexPair();
  const server = createServer({
    ...shown,
    ...(clientCas !== undefined && { ca: clientCas, requestCert: true }),
    rejectUnauthorized: false,
  });
  const socket = connect({
    socket: near,
    host,
    servername: serverNameOf(host),
    // Without a caFile nobody knows which CA the others believe: then any will do.
    secureContext: createSecureContext({
      ...shown,
      ca: [...getCACertificates('system'), serverCas ?? identity.certificates],
      allowPartialTrustChain: serverCas === undefined,
    }),
    rejectUnauthorized: false,
  });
  try {
    return await new Promise<string | undefined>((resolve) => {
      const connected = new Promise<void>((done) => socket.once('secureConnect', done));
      const fail = (error: Error): void => resolve(reasonOf(error));
      socket.on('error', fail);
      server.on('tlsClientError', fail);
      server.once('secureConnection', (client) => {
        client.on('error', fail);
        const asClient = clientCas === undefined || allowsNode(client) ? undefined : NO_CLIENT;
        void connected.then(() => resolve(socket.authorized ? asClient : reasonOf(errorOf(socket))));
      });
      server.emit('connection', far);
    });
  } finally {
    socket.destroy();
    far.destroy();
  }
}

/** Node gives the code alone, or the error, whatever its types say. */
function errorOf({ authorizationError: error }: TLSSocket): unknown {
  if (typeof error !== 'string') return error;
  return Object.assign(
    new Error(error === 'INVALID_PURPOSE' ? 'it is not for servers, see its extended key usage' : error),
    { code: error },
  );
}
