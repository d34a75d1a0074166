/** Decides whether a write that failed may have happened all the same. */
import { isShiplogError } from '../../base/coded-error.ts';
import type { ErrorCode } from '../../base/errors.ts';
import { TransportError } from '../../env/network/transport.ts';
import { httpStatusOf } from '../errors.ts';

/** Returns whether a node may have executed the request that failed with this error. */
export function mayHaveExecuted(error: unknown): boolean {
  if (error instanceof TransportError) return error.mayHaveArrived;
  if (!isShiplogError(error)) return false;
  // Nodes and proxies send 503 and 507 only for a request that they have not acted on.
  const status = httpStatusOf(error);
  return status >= 500 && status !== 503 && status !== 507;
}

/**
 * These refusals prove that no earlier attempt was executed. The primary sends them only after looking up the
 * idempotency key, and would otherwise have repeated that attempt's response.
 */
const REFUSALS_AFTER_LOOKUP: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'precondition-failed',
  'limit-reached',
  'not-a-number',
  'out-of-range',
  'quota-exceeded',
  'damages-collection',
  'evictable-queue',
]);

interface Attempt {
  readonly url: string;
}

/** Tracks whether any of the attempts of one write may have been executed. */
export class WriteOutcome {
  readonly #uncertain = new Set<Attempt>();
  readonly #unanswered = new Set<Attempt>();

  get mayHaveHappened(): boolean {
    return this.#uncertain.size > 0;
  }

  /**
   * Whether a node may yet execute an attempt. That is possible even after a refusal such as `limit-reached`,
   * because the primary records only a failed condition under the idempotency key.
   */
  get mayStillHappen(): boolean {
    return this.#unanswered.size > 0;
  }

  noteSent(attempt: Attempt): void {
    this.#unanswered.add(attempt);
    this.#uncertain.add(attempt);
  }

  noteAnswer(attempt: Attempt): void {
    this.#unanswered.delete(attempt);
    this.#uncertain.delete(attempt);
  }

  noteFailure(attempt: Attempt, error: unknown): void {
    if (mayHaveExecuted(error)) return;
    this.#unanswered.delete(attempt);
    if (isShiplogError(error, 'precondition-failed')) this.#unanswered.clear();
    for (const earlier of this.#uncertain) {
      if (earlier === attempt || refutes(error, earlier.url === attempt.url)) this.#uncertain.delete(earlier);
    }
  }
}

/**
 * Returns whether the refusal of one attempt proves that another attempt of the same write was not executed.
 * Most refusals prove nothing: for example, a token may have been revoked between the two attempts.
 */
function refutes(refusal: unknown, isSameUrl: boolean): boolean {
  if (!isShiplogError(refusal)) return false;
  const status = httpStatusOf(refusal);
  // A proxy's size limit applies to all attempts through that proxy, but another URL may have no such limit.
  if (refusal.code === 'peer-protocol') return status === 413 && isSameUrl;
  const isInvalidEverywhere =
    status === 413 || (status === 400 && refusal.code !== 'too-few-members' && refusal.code !== 'bad-config');
  return isInvalidEverywhere || REFUSALS_AFTER_LOOKUP.has(refusal.code);
}
