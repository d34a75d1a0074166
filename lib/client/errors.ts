/**
 * Errors that programs usually handle have their own classes. All others are a ShiplogError with a `code`.
 */
import { CodedError } from '../base/coded-error.ts';
import type { ErrorCode } from '../base/errors.ts';
import { withoutSecrets } from './request/secrets.ts';

/**
 * A failover discarded the write at the requested log position. For a watch, `extra.fork` is the last
 * position that survived the failover, if the node knows it.
 */
export class PositionLost extends CodedError {}
/**
 * A watch asked for changes that the node has already removed from its log. `extra.oldest` is the earliest
 * position that a watch can pass as `after`.
 */
export class PositionCompacted extends CodedError {}
/** The condition of a write did not hold, so nothing was written. */
export class PreconditionFailed extends CodedError {}
/** An increment would have exceeded its `max`, so nothing was written. */
export class LimitReached extends CodedError {}
/** The call ended without a confirmation, so the write may or may not have happened. */
export class OutcomeUnknown extends CodedError {}

const CLASSES: ReadonlyMap<string, typeof CodedError> = new Map([
  ['position-lost', PositionLost],
  ['position-compacted', PositionCompacted],
  ['precondition-failed', PreconditionFailed],
  ['limit-reached', LimitReached],
  ['outcome-unknown', OutcomeUnknown],
]);

/** An error message quotes at most this many characters of an unexpected response. */
const QUOTE_LENGTH_MAX = 200;

/**
 * Converts a node's error response (a JSON problem document) to an error. Any other body, which usually comes
 * from a proxy, gives the error `peer-protocol` with the HTTP status in `extra.status`.
 * @param token the request's access token, which the message must not quote.
 */
export function refusalOf(
  status: number,
  body: string,
  retryAfter?: string | null,
  token?: string,
): CodedError {
  const { code, detail, type: _type, title: _title, status: _status, ...extra } = fieldsOf(body);
  if (typeof code !== 'string' || typeof detail !== 'string') {
    const quote = withoutSecrets(body, token).slice(0, QUOTE_LENGTH_MAX).trim();
    const meaning = status === 413 ? ' (the request is too large for a proxy)' : '';
    const message = `the peer answered HTTP ${status}${meaning}, not as Shiplog does: ${quote}`;
    return new CodedError('peer-protocol', message, { status: 502, extra: { status } });
  }
  // The node's own message gives advice for HTTP, not for this client.
  if (code === 'binary-value' && typeof extra['key'] === 'string') return binaryValue(extra['key']);
  const ErrorClass = CLASSES.get(code) ?? CodedError;
  const retryAfterS = Number(retryAfter) || undefined;
  return new ErrorClass(code as ErrorCode, detail, { status, extra, retryAfterS });
}

/** Returns whether an error response is a node's `not-found`. A proxy's 404 says nothing about a key. */
export function isNotFound(body: string): boolean {
  const { code, detail } = fieldsOf(body);
  return code === 'not-found' && typeof detail === 'string';
}

/** Returns the HTTP status that a node or a proxy responded with. An unreadable success counts as 502. */
export function httpStatusOf({ code, status, extra }: CodedError): number {
  return code === 'peer-protocol' && typeof extra['status'] === 'number' ? extra['status'] : status;
}

export function outcomeUnknown(message: string, cause?: unknown): OutcomeUnknown {
  return new OutcomeUnknown('outcome-unknown', withoutSecrets(message), { status: 504, cause });
}

/** Returns the error for a read that asks for a position of another cluster than the nodes'. */
export function foreignPosition(position: string): PositionLost {
  const message = `${position} is a position of another cluster: the nodes were set up anew, or the URLs have changed`;
  return new PositionLost('position-lost', message, { status: 410, extra: { position, isForeign: true } });
}

/** Returns the error for a call that promises text, and has met a value that is not UTF-8. */
export function binaryValue(key: string): CodedError {
  const message =
    `the value of ${JSON.stringify(key)} is not UTF-8 text: ` +
    'read it with a call for bytes, such as getBytes, listBytes or watchBytes';
  return new CodedError('binary-value', message, { status: 406, extra: { key } });
}

/** Returns the error for a response with status 200 that does not have a node's format. */
export function protocolError(message: string): CodedError {
  return new CodedError('peer-protocol', message, { status: 502 });
}

/** @throws ShiplogError `peer-protocol`, which quotes the start of `text`. */
export function unexpected(text: string, expected: string): never {
  throw protocolError(`got ${JSON.stringify(withoutSecrets(text).slice(0, 80))}, expected ${expected}`);
}

/** @throws ShiplogError `peer-protocol` if a response's text is not JSON. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return unexpected(text, 'JSON');
  }
}

/** Returns a rejected promise. The hot paths use this, because `async` would cost each call a promise. */
export async function rejected(error: unknown): Promise<never> {
  throw error;
}

/** Returns the fields of a JSON object. Any other text has no fields. */
function fieldsOf(text: string): Readonly<Record<string, unknown>> {
  try {
    return (JSON.parse(text) as Record<string, unknown> | null) ?? {};
  } catch {
    return {};
  }
}
