/** What all TLS clients share: the trusted CAs, the client certificate and readable error messages. */
import { isIP } from 'node:net';
import tls, { type SecureContext } from 'node:tls';
import { messageOf } from '../../base/errors.ts';
import type { TlsCredentials } from './tls-credentials.ts';

/** Creates the TLS context. This is expensive, so share it among all connections with these credentials. */
export function contextOf({ identity, serverCas }: TlsCredentials): SecureContext {
  // Node.js 20, on which the client also runs, can't read the system's CAs. Its built-in CAs stand in.
  const systemCas = tls.getCACertificates?.('system') ?? tls.rootCertificates;
  // The system's list may contain a CA several times.
  const ca = [...new Set(systemCas), ...(serverCas === undefined ? [] : [serverCas])];
  return tls.createSecureContext({
    ca,
    ...(identity !== undefined && { cert: identity.certificates, key: identity.key }),
  });
}

/** Returns the server name for SNI. It is empty for an IP address, which SNI does not allow. */
export function serverNameOf(host: string): string {
  return isIP(host) === 0 ? host : '';
}

const UNKNOWN_CA =
  'no trusted CA has signed its certificate; to trust another CA, name its file in caFile (SHIPLOG_CA_FILE)';
const TLS_REASONS: Readonly<Record<string, string>> = {
  DEPTH_ZERO_SELF_SIGNED_CERT: UNKNOWN_CA,
  SELF_SIGNED_CERT_IN_CHAIN: UNKNOWN_CA,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNKNOWN_CA,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNKNOWN_CA,
  CERT_HAS_EXPIRED: 'its certificate has expired',
  EPROTO: 'it speaks no known version of TLS, or plain HTTP (then its URL begins with http://)',
};

export function isUnknownCa(cause: unknown): boolean {
  return reasonOf(cause) === UNKNOWN_CA;
}

/** Explains in plain words why a connection failed or was lost. */
export function reasonOf(cause: unknown): string {
  const tlsReason = TLS_REASONS[(cause as NodeJS.ErrnoException | undefined)?.code ?? ''];
  if (tlsReason !== undefined) return tlsReason;
  // If all addresses of a name fail, Node.js throws an AggregateError with an empty message.
  if (cause instanceof AggregateError && cause.message === '') return cause.errors.map(messageOf).join('; ');
  return messageOf(cause);
}
