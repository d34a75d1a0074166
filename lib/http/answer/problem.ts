import { DiskFullError, ShiplogError, messageOf, isPublicError } from '../../base/errors.ts';
import { problemText } from '../../protocol/problem.ts';
import { http } from '../../env/network/node-http.ts';
import type { Logger } from '../../env/observe/logger.ts';

/** An error as it goes over the wire: RFC 9457, one line, newline at the end. */
export interface Problem {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/** What an internal error was is for the log: clients learn where to look, never paths or stacks. */
export function problemOf(error: unknown): Problem {
  const known = asKnown(error);
  const { retryAfterS, status } = known;
  return {
    status,
    headers: {
      'Content-Type': 'application/problem+json',
      'Cache-Control': 'no-cache, no-transform',
      'X-Content-Type-Options': 'nosniff',
      ...(status === 401 && { 'WWW-Authenticate': 'Bearer realm="shiplog"' }),
      ...(retryAfterS === undefined ? {} : { 'Retry-After': String(Math.max(1, Math.ceil(retryAfterS))) }),
    },
    body: `${status === 500 ? problemText(known, INTERNAL_DETAIL) : problemText(known)}\n`,
  };
}

function asKnown(error: unknown): ShiplogError {
  // The disk's own message names a file.
  if (error instanceof DiskFullError) {
    return new ShiplogError('disk-full', FULL_DISK_DETAIL, { retryAfterS: error.retryAfterS });
  }
  return error instanceof ShiplogError ? error : new ShiplogError('internal', INTERNAL_DETAIL);
}

/**
 * Clients learn nothing of this node's own failures but that there was one. The log names neither key nor
 * value: the route tells enough.
 */
export function logIfInternal(
  logger: Logger,
  { method, route }: { readonly method: string; readonly route: string | undefined },
  error: unknown,
): void {
  if (!isPublicError(error)) {
    logger.error('a request failed', {
      method,
      route,
      error: messageOf(error),
      ...(error instanceof Error && { stack: error.stack }),
    });
  }
}

/** A problem as a whole answer, for where there is no response object. The connection ends with it. */
export function problemAsHttp(error: unknown): string {
  const { status, headers, body } = problemOf(error);
  return (
    `${headOf({ status, headers })}\r\nContent-Length: ${Buffer.byteLength(body)}\r\nConnection: ` +
    `close\r\n\r\n${body}`
  );
}

const INTERNAL_DETAIL = 'an internal error; the log of this node says more';
const FULL_DISK_DETAIL = 'this node has no room on its disk to write that down; its log names the file';

/** Writes the head of an answer, all but the end of its last line. */
export function headOf({ status, headers }: Omit<Problem, 'body'>): string {
  let text = `HTTP/1.1 ${status} ${http.STATUS_CODES[status] ?? 'Error'}`;
  for (const name in headers) text += `\r\n${name}: ${headers[name]}`;
  return text;
}
