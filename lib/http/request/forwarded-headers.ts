import type { IncomingHttpHeaders } from 'node:http';

const REQUEST_HEADERS = [
  'accept',
  'authorization',
  'content-type',
  'idempotency-key',
  'if-match',
  'if-none-match',
  'traceparent',
  'tracestate',
  'user-agent',
] as const;

/**
 * Selects the headers that a replica forwards with a write. The transport sets `Host` to name the primary.
 * Browser headers such as `Origin` are left out, because the replica has checked them already.
 */
export function forwardedHeadersOf(headers: IncomingHttpHeaders): Readonly<Record<string, string>> {
  return Object.fromEntries(
    REQUEST_HEADERS.flatMap((name) => (typeof headers[name] === 'string' ? [[name, headers[name]]] : [])),
  );
}
