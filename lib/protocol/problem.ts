/** Converts errors to and from problem documents, the JSON error format of RFC 9457. */
import { ERROR_KINDS, ShiplogError, isErrorCode } from '../base/errors.ts';

/**
 * Formats an error as one line of JSON.
 * @param detail replaces the error's message, to hide that from clients.
 */
export function problemText(error: ShiplogError, detail: string = error.message): string {
  const { title, status } = ERROR_KINDS[error.code];
  return JSON.stringify({
    ...error.extra,
    type: `urn:shiplog:error:${error.code}`,
    title,
    status,
    detail,
    code: error.code,
  });
}

/**
 * Converts a peer's error response into an error. An unrecognized body or error code gives a `peer-protocol`
 * error, with the HTTP status in `extra`.
 * @param retryAfter the response's Retry-After header.
 */
export function errorFromProblem(status: number, body: Uint8Array, retryAfter?: string): ShiplogError {
  const text = Buffer.from(body).toString('utf8');
  try {
    const {
      code,
      detail,
      type: _type,
      title: _title,
      status: _status,
      ...extra
    } = JSON.parse(text) as Record<string, unknown>;
    if (isErrorCode(code) && typeof detail === 'string') {
      const retryAfterS = Number(retryAfter);
      return new ShiplogError(code, detail, {
        ...(Number.isSafeInteger(retryAfterS) && retryAfterS > 0 ? { retryAfterS } : {}),
        extra,
      });
    }
  } catch {
    // The body is not JSON, so a proxy or another program answered. The error below reports that.
  }
  return new ShiplogError(
    'peer-protocol',
    `the peer answered HTTP ${status}, not as Shiplog does: ${text.slice(0, 200).trim()}`,
    { extra: { status } },
  );
}
