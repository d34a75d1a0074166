import { DiskFullError, ShiplogError, isPublicError } from '../../base/errors.ts';
import { problemText } from '../../protocol/problem.ts';
import { http } from '../../env/network/node-http.ts';
import { loggedMessage } from '../../env/observe/logged-key.ts';
import type { Logger } from '../../env/observe/logger.ts';

/** An error response. Its body is an RFC 9457 problem document on one line, followed by a newline. */
export interface Problem {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/**
 * Converts an error to a response. Details of internal errors, such as paths and stacks, go only to the log.
 */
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
  // Give the client a generic message for a full disk, because the original message reveals a file path.
  if (error instanceof DiskFullError) {
    return new ShiplogError('disk-full', FULL_DISK_DETAIL, { retryAfterS: error.retryAfterS });
  }
  return error instanceof ShiplogError ? error : new ShiplogError('internal', INTERNAL_DETAIL);
}

/**
 * Logs an internal error, whose details clients never see. The log line names the route, but no key or value.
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
      error: loggedMessage(error),
      ...(error instanceof Error && { stack: error.stack && loggedMessage(error.stack) }),
    });
  }
}

/** Serializes a whole response with `Connection: close`, for a socket that has no response object. */
export function problemAsHttp(error: unknown): string {
  const { status, headers, body } = problemOf(error);
  return (
    `${headOf({ status, headers })}\r\nContent-Length: ${Buffer.byteLength(body)}\r\nConnection: ` +
    `close\r\n\r\n${body}`
  );
}

const INTERNAL_DETAIL = 'an internal error; the log of this node says more';
const FULL_DISK_DETAIL = 'this node has no disk space to save the change; its log names the file';

/** Serializes a response's status line and headers, without the last line break. */
export function headOf({ status, headers }: Omit<Problem, 'body'>): string {
  let text = `HTTP/1.1 ${status} ${http.STATUS_CODES[status] ?? 'Error'}`;
  for (const name in headers) text += `\r\n${name}: ${headers[name]}`;
  return text;
}
