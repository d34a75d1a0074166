/**
 * An error with a stable code. The package exports this class as `ShiplogError`.
 *
 * This class is for the client, and does not load the table of known codes (error-codes.ts). That keeps the
 * client small, and lets it accept new codes from newer nodes. Nodes use the subclass in errors.ts.
 */
import type { ErrorCode } from './error-codes.ts';

export interface ErrorDetails {
  readonly cause?: unknown;
  /** How many seconds the client should wait before a retry. It is sent in the Retry-After header. */
  readonly retryAfterS?: number | undefined;
  /**
   * Additional fields for the JSON error response (RFC 9457), such as the server's epoch history in a 409.
   */
  readonly extra?: Readonly<Record<string, unknown>>;
}

export class CodedError extends Error {
  readonly code: ErrorCode;
  /** The HTTP status of this error. */
  readonly status: number;
  readonly retryAfterS: number | undefined;
  readonly extra: Readonly<Record<string, unknown>>;

  constructor(
    code: ErrorCode,
    message: string,
    { cause, retryAfterS, extra = {}, status = 400 }: ErrorDetails & { readonly status?: number } = {},
  ) {
    super(message, cause === undefined ? undefined : { cause });
    this.name = 'ShiplogError';
    this.code = code;
    this.status = status;
    this.retryAfterS = retryAfterS;
    this.extra = extra;
  }
}

export function isShiplogError(error: unknown, code?: ErrorCode): error is CodedError {
  return error instanceof CodedError && (code === undefined || error.code === code);
}
