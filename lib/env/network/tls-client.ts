/**
 * What is common to all who talk TLS to a server: whom they believe, what they show, and how they say what is
 * wrong.
 */
import { isIP } from 'node:net';
import { type SecureContext, createSecureContext, getCACertificates } from 'node:tls';
import { messageOf } from '../../base/errors.ts';
import type { TlsCredentials } from './tls-credentials.ts';

/** Costly: made once for all connections with these credentials. */
export function contextOf({ identity, serverCas }: TlsCredentials): SecureContext {
  // The system's list may name a CA several times.
  const ca = [...new Set(getCACertificates('system')), ...(serverCas === undefined ? [] : [serverCas])];
  return createSecureContext({
    ca,
    ...(identity !== undefined && { cert: identity.certificates, key: identity.key }),
  });
}

/** What the server is told that it is asked for: an address is no name that could be sent. */
export function serverNameOf(host: string): string {
  return isIP(host) === 0 ? host : '';
}

const UNKNOWN_CA =
  'no trusted CA has signed its certificate; to trust another CA, name its file in caFile (SHIPLOG_CA_FILE)';
/** What OpenSSL and Node say of it takes a specialist. */
const TLS_REASONS: Readonly<Record<string, string>> = {
  DEPTH_ZERO_SELF_SIGNED_CERT: UNKNOWN_CA,
  SELF_SIGNED_CERT_IN_CHAIN: UNKNOWN_CA,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNKNOWN_CA,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNKNOWN_CA,
  CERT_HAS_EXPIRED: 'its certificate has expired',
  EPROTO: 'it speaks no known version of TLS, or plain HTTP (then its URL begins with http://)',
};

/** Why there is no connection, or no longer one. */
export function reasonOf(cause: unknown): string {
  const tlsReason = TLS_REASONS[(cause as NodeJS.ErrnoException | undefined)?.code ?? ''];
  if (tlsReason !== undefined) return tlsReason;
  // Several addresses of one name, and none of them answered: the message of the sum is empty.
  if (cause instanceof AggregateError && cause.message === '') return cause.errors.map(messageOf).join('; ');
  return messageOf(cause);
}
