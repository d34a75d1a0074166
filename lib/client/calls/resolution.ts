/**
 * Resolves an in-doubt write: a write that the client has given up, but that may still reach the primary. The
 * client sends a no-op request with the write's idempotency key. The primary executes whichever of the two
 * arrives first, and rejects the other.
 */
import { CodedError, isShiplogError } from '../../base/coded-error.ts';
import type { ErrorCode } from '../../base/errors.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { POSITION_ZERO, formatPosition } from '../../protocol/position.ts';
import { OutcomeUnknown } from '../errors.ts';
import { mayHaveExecuted } from '../request/outcome.ts';
import { type Call, batch } from './calls.ts';

export interface Resolution {
  readonly idempotencyKey: string;
  /** This is one of the keys that the write changes, so the client's token may write it. */
  readonly key: string;
  readonly ack: AckLevel | undefined;
}

const RESOLVING_REFUSALS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  // The no-op request arrived first, so the write will never be executed.
  'precondition-failed',
  // The write came first.
  'idempotency-key-reused',
  // The nodes refuse the key, and therefore the write too.
  'bad-key',
  'bad-utf8',
  'prefix-required',
]);

/**
 * Sends the no-op request that resolves an in-doubt write. It is a delete whose condition never holds.
 * @throws the reason of the failure, in a form that does not suggest that the caller's own write was sent.
 */
export async function sendResolution(
  { idempotencyKey, key, ack }: Resolution,
  send: (call: Call<unknown>) => Promise<unknown>,
): Promise<void> {
  const call = batch([{ del: key, ifMatch: formatPosition(POSITION_ZERO) }], { ack });
  try {
    await send({ ...call, idempotencyKey, writtenKeys: undefined });
  } catch (error) {
    const cause = error instanceof OutcomeUnknown ? (error.cause ?? error) : error;
    if (!isShiplogError(cause)) throw cause;
    if (RESOLVING_REFUSALS.has(cause.code)) return;
    if (!mayHaveExecuted(cause)) throw cause;
    const message = `the call was not sent, because an earlier write could not be settled: ${cause.message}`;
    throw new CodedError('timeout', message, { status: 504, cause });
  }
}
