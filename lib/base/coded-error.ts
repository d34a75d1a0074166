/**
 * An error with a stable code. The package exports this class as `ShiplogError`.
 *
 * The client uses this class, and nodes use the subclass in errors.ts. This class does not load the table of
 * known codes (error-codes.ts). So the client stays small, and accepts new codes from newer nodes.
 */
import type { ErrorCode } from './error-codes.ts';

export interface ErrorDetails {
  readonly cause?: unknown;
  /** Seconds after which a retry makes sense; goes out as Retry-After. */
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
