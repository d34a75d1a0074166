/**
 * Predicts whether other nodes will accept this node's certificate, assuming that they trust the same CAs.
 * The node makes a TLS handshake with itself in memory, so OpenSSL runs the same checks as on a real
 * connection: signatures, dates, names and permitted uses.
 */
import { duplexPair } from 'node:stream';
import { type TLSSocket, connect, createSecureContext, createServer, getCACertificates } from 'node:tls';
import { reasonOf, serverNameOf } from '../env/network/tls-client.ts';
import type { TlsCredentials, TlsIdentity } from '../env/network/tls-credentials.ts';

const NO_CLIENT =
  'a CA in clientCaFile has to sign it, for clients, too, ' +
  'and it has to name the scopes replication and client-write';

export interface HandshakeProbeOptions {
  readonly identity: TlsIdentity;
  readonly cas: Pick<TlsCredentials, 'serverCas' | 'clientCas'>;
  /** The URL at which other nodes reach this node. */
  readonly url: string;
  /**
   * Returns true if the client's certificate permits what a node does: replicating and forwarding writes.
   * Called only if client certificates are required.
   */
  readonly allowsNode: (client: TLSSocket) => boolean;
}

/**
 * Returns why other nodes would refuse this node's certificate, or undefined if they would accept it. The
 * certificate is tested for use by a server and by a client.
 */
export async function refusalOf({
  identity,
  cas: { serverCas, clientCas },
  url,
  allowsNode,
}: HandshakeProbeOptions): Promise<string | undefined> {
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
    // The client side of this test handshake plays another node, and trusts the CAs in `caFile`. If no
    // `caFile` is configured, it trusts this node's own certificates instead.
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

/**
 * Returns the socket's authorization error as an Error. Despite its types, Node.js may give only a code
 * string.
 */
function errorOf({ authorizationError: error }: TLSSocket): unknown {
  if (typeof error !== 'string') return error;
  return Object.assign(
    new Error(error === 'INVALID_PURPOSE' ? 'it is not for servers, see its extended key usage' : error),
    { code: error },
  );
}
