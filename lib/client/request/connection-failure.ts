/** Interprets the network errors of Node.js, Bun and Deno. Each runtime reports the same failure differently. */
import { TransportError } from '../../env/network/transport.ts';

export type ConnectionFailure =
  /** The TLS handshake failed because of a certificate. */
  | 'certificate'
  /** The URL begins with https://, but the server does not speak TLS. */
  | 'not-tls'
  /** `fetch` refuses to use the URL's port, because the port is reserved for another protocol. */
  | 'blocked-port'
  | 'unknown-host'
  /** The connection could not be opened, and the cause may be temporary. */
  | 'not-connected'
  /** The server closed the connection instead of responding. */
  | 'closed';

/** These patterns are matched, in order, against the codes and messages of an error and its causes. */
const PATTERNS: readonly (readonly [ConnectionFailure, RegExp])[] = [
  ['certificate', /_CERT\b|\bCERT_|_CERT_|_CERTIFICATE|UNABLE_TO_VERIFY_LEAF|invalid peer certificate/],
  ['not-tls', /WRONG_VERSION_NUMBER|wrong version number|packet.length.too.long|received corrupt message/i],
  ['not-tls', /EPROTO: The TLS handshake failed/],
  ['blocked-port', /^bad port$|Requests to port \d+ are blocked/m],
  ['unknown-host', /\bENOTFOUND\b|Name or service not known/],
  // Node.js reports a failure to connect with a code, or with the name of the system call.
  ['not-connected', /\b(ECONNREFUSED|EAI_AGAIN|EMFILE|ENFILE|UND_ERR_CONNECT_TIMEOUT)\b|^connect E[A-Z]+ /m],
  // The first two names come from Bun, and the two phrases from Deno.
  ['not-connected', /ConnectionRefused|FailedToOpenSocket|client error \(Connect\)|error trying to connect/],
  ['closed', /\b(ECONNRESET|EPIPE|UND_ERR_SOCKET|ConnectionClosed)\b|connection closed before message/],
];

const CAUSES_MAX = 8;

/** Returns undefined if the error is not recognized, as always in a browser. */
export function connectionFailureOf(error: unknown): ConnectionFailure | undefined {
  // URLs are removed from the text, because a key in a URL could match a pattern.
  const text = causesOf(error)
    .flatMap(({ code, message }) => [code, message])
    .join('\n')
    .replaceAll(/https?:\/\/\S+/g, '');
  return PATTERNS.find(([, pattern]) => pattern.test(text))?.[0];
}

/**
 * Wraps a network error of the runtime. The request counts as possibly delivered unless the error proves that
 * no connection existed.
 */
export function transportErrorOf(url: string, error: unknown, { hasArrived = false } = {}): TransportError {
  if (error instanceof TransportError) return error;
  const failure = connectionFailureOf(error);
  const reason = causesOf(error)
    .map(({ code, message }) => message || code)
    .findLast(Boolean);
  return new TransportError(`no answer from ${url}: ${reason?.trim() ?? String(error)}`, {
    cause: error,
    mayHaveArrived: hasArrived || failure === undefined || failure === 'closed',
    involvesTls: url.startsWith('https:'),
  });
}

/** Returns the codes and messages of an error and its causes, the outermost first. */
function causesOf(error: unknown): readonly { readonly code: string; readonly message: string }[] {
  const causes = [];
  let each = error;
  while (typeof each === 'object' && each !== null && causes.length < CAUSES_MAX) {
    const { code, message, cause, errors } = each as Record<string, unknown>;
    causes.push({
      code: typeof code === 'string' ? code : '',
      message: typeof message === 'string' ? message : '',
    });
    // If all addresses of a host fail, Node.js lists the failures in `errors`.
    each = cause ?? (Array.isArray(errors) ? errors[0] : undefined);
  }
  return causes;
}
