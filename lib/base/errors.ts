/**
 * There are three kinds of errors:
 * - A bug fails an assertion, and crashes the process.
 * - A failure at run time, such as a full disk, is a `ShiplogError` with a stable code and a cause.
 * - Bad input is a `ShiplogError` with a 4xx status.
 */
import { AssertionError } from 'node:assert';
import { CodedError, isShiplogError, type ErrorDetails } from './coded-error.ts';
import { ERROR_KINDS, type ErrorCode, type Refusal, refusalFor } from './error-codes.ts';

export { isShiplogError } from './coded-error.ts';
export { ERROR_KINDS, type ErrorCode, isErrorCode } from './error-codes.ts';

export class ShiplogError extends CodedError {
  constructor(code: ErrorCode, message: string, details: ErrorDetails = {}) {
    const { status, retryable } = ERROR_KINDS[code];
    super(code, message, {
      ...details,
      status,
      retryAfterS: details.retryAfterS ?? (retryable && status === 503 ? 1 : undefined),
    });
  }
}

/**
 * The `disk-full` error for this node's own disk (ENOSPC, EDQUOT, or the same from SQLite). Nothing is
 * broken: the failed call may succeed once space is freed. Use `isDiskFull` to test for this error.
 *
 * Clients never see this error's message, because it may contain a file's path.
 */
export class DiskFullError extends ShiplogError {
  constructor(message: string, { cause }: { readonly cause?: unknown } = {}) {
    super('disk-full', message, { cause, retryAfterS: 5 });
    this.name = 'DiskFullError';
  }
}

/** Returns true for any `disk-full` error. The full disk may be this node's or a peer's. */
export function isDiskFull(error: unknown): error is ShiplogError {
  return isShiplogError(error, 'disk-full');
}

export function refusalOf(error: unknown): Refusal | undefined {
  return isShiplogError(error) ? refusalFor(error) : undefined;
}

/** Returns true if a client may see the error's message. The message of any other error is only logged. */
export function isPublicError(error: unknown): error is ShiplogError {
  return isShiplogError(error) && error.status !== 500 && !(error instanceof DiskFullError);
}

/** Returns the error if a client may see it. Any other error becomes the cause of an `internal` one. */
export function publicErrorOf(error: unknown): ShiplogError {
  return isPublicError(error)
    ? error
    : new ShiplogError('internal', 'the node failed; its log says why', { cause: error });
}

/** Creates a `bad-request` error for an invalid part of a request. The message quotes the start of `text`. */
export function unexpectedText(name: string, text: string, expected: string): ShiplogError {
  return new ShiplogError(
    'bad-request',
    `${name} is ${JSON.stringify(text.slice(0, 100))}, expected ${expected}`,
  );
}

/**
 * Creates an error without a stack trace, for routine outcomes such as a missing key. Capturing the stack
 * would take far longer than serving the request.
 */
export function expectedError(code: ErrorCode, message: string, details?: ErrorDetails): ShiplogError {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  const error = new ShiplogError(code, message, details);
  Error.stackTraceLimit = stackTraceLimit;
  return error;
}

/** Checks for a programming error. Assertions stay on in production: a crash is better than wrong data. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError({ message });
}

export function isFailedAssertion(error: unknown): boolean {
  return error instanceof AssertionError;
}

/** Call this in the `default:` of a switch over a union, so that the compiler reports a missing case. */
export function unreachable(value: never): never {
  throw new AssertionError({ message: `unexpected ${JSON.stringify(value)}` });
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
