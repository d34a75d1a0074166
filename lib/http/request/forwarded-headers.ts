import type { IncomingHttpHeaders } from 'node:http';

/** This header marks a request as forwarded. Its value is the id of the forwarding node. */
export const FORWARDED_HEADER = 'shiplog-forwarded';

const REQUEST_HEADERS = [
  'accept',
  'authorization',
  'content-type',
  'idempotency-key',
  'if-match',
  'if-none-match',
  'shiplog-allow-empty',
  'shiplog-fill',
  'shiplog-flush',
  'shiplog-queue-role',
  'shiplog-declared-worker',
  'shiplog-discards',
  'shiplog-sees-fills',
  'shiplog-turn',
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
