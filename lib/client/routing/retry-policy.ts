/** Decides whether a request is worth another attempt after a failure. */
import { CodedError, isShiplogError } from '../../base/coded-error.ts';
import { TransportError } from '../../env/network/transport.ts';
import { httpStatusOf } from '../errors.ts';
import { type ConnectionFailure, connectionFailureOf } from '../request/connection-failure.ts';
import { REDIRECT_STATUS } from '../request/redirect.ts';

export type RetryDecision =
  /** The failure may be temporary, so the request is repeated until the deadline. */
  | 'retry'
  /** The request can't succeed at this URL, but may succeed at another. */
  | 'skip-url'
  /** No node would respond differently. */
  | 'fail';

export interface FailedAttempt {
  readonly error: unknown;
  readonly isWrite: boolean;
  /** Whether a node has ever responded at the attempt's URL. */
  readonly isUrlConfirmed: boolean;
  /** True if the caller has another way, should the request's route be closed. */
  readonly mayLackRoute?: boolean | undefined;
}

/** These connection failures can result from a wrong URL or CA. Each has a hint for the error message. */
const ADVICE: Partial<Record<ConnectionFailure, string>> = {
  certificate: 'check the certificate, and name its CA in the option ca (for the gateway: --ca-file)',
  'not-tls': 'the server speaks no TLS, so its URL begins with http://',
  'blocked-port': 'fetch does not connect to this port',
  'unknown-host': 'check the name of the host',
};

export function decideRetry({ error, isWrite, isUrlConfirmed, mayLackRoute }: FailedAttempt): RetryDecision {
  if (error instanceof TransportError) {
    const failure = connectionFailureOf(error);
    // The name of a container may vanish from DNS while the container restarts.
    if (failure === undefined || (failure === 'unknown-host' && isUrlConfirmed)) return 'retry';
    return failure in ADVICE ? 'skip-url' : 'retry';
  }
  if (!isShiplogError(error)) return 'fail';
  if (error.code === 'bad-config') return 'skip-url';
  // Waiting for a repair would use up the time of the other calls that share the request.
  if (error.code === 'row-damaged') return 'skip-url';
  if (mayLackRoute === true && (httpStatusOf(error) === 404 || error.code === 'read-only-replica')) {
    return 'skip-url';
  }
  if (error.code === 'peer-protocol') return decideForForeignResponse(error, isUrlConfirmed);
  // A write that a failover discarded has left no trace, so a repeat can't apply it twice.
  if (error.code === 'position-lost') return isWrite ? 'retry' : 'fail';
  return error.status === 408 || (error.status >= 500 && error.code !== 'disk-full') ? 'retry' : 'fail';
}

/** Decides whether to retry after a response that came from a proxy or another server, not from a node. */
function decideForForeignResponse(error: CodedError, isUrlConfirmed: boolean): RetryDecision {
  const status = httpStatusOf(error);
  if (status === 413) return 'fail';
  const isUnreadableSuccess = error.extra['status'] === undefined;
  // Some proxies respond with 404 or a placeholder page while the node behind them is down.
  if (status === 404 || isUnreadableSuccess) return isUrlConfirmed ? 'retry' : 'skip-url';
  return status >= 500 || [REDIRECT_STATUS, 408, 429].includes(status) ? 'retry' : 'skip-url';
}

/** Converts an attempt's failure to the error that the program sees. A TransportError gets a code. */
export function reportedErrorOf(error: unknown, decision: RetryDecision): unknown {
  if (!(error instanceof TransportError)) return error;
  if (decision === 'retry') return new CodedError('timeout', error.message, { status: 504, cause: error });
  const advice = ADVICE[connectionFailureOf(error)!]!;
  return new CodedError('bad-config', `${error.message}; ${advice}`, { cause: error });
}
