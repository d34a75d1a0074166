/**
 * Decides how large SQLite's transactions are, and how many logged operations may wait for them (the
 * backlog).
 *
 * A large table gets larger transactions. Its keys are spread over many pages, so a small transaction would
 * write a whole page for each key. In a large transaction, several keys share a page.
 *
 * A transaction must not take too long, though. Key listings, expiry and a clean stop all wait for it.
 */
import { LIMITS, MIB } from '../../base/limits.ts';

export interface ApplyPlan {
  /**
   * A higher factor makes transactions larger and rarer. A transaction starts when either is true:
   * - `gatherFactor` buffers of operations are full.
   * - The usual delay, multiplied by `gatherFactor`, has passed.
   */
  readonly gatherFactor: 1 | 2 | 4;
  /** One SQLite transaction applies at most this many buffers of operations (see `BUFFER_BYTES`). */
  readonly buffersMax: number;
  /** The write throttle slows commits down to keep the bytes not yet applied to SQLite below this target. */
  readonly backlogTargetBytes: number;
  /** When more bytes than this are not yet applied to SQLite, commits wait until a transaction ends. */
  readonly backlogBytesMax: number;
}

/** Unapplied operations are kept in buffers of about this size. */
export const BUFFER_BYTES = 8 * MIB;

const TRANSACTION_BUFFERS_MAX = 8;
const TRANSACTION_MS_MAX = 6_000;
const TARGET_BYTES_MIN = 32 * MIB;
/**
 * The backlog is the operations that SQLite has not applied yet. Under constant heavy load, the write
 * throttle aims for a backlog that would fill this many transactions.
 */
const TRANSACTIONS_PER_TARGET = 2.5;
const MARGIN_BYTES = LIMITS.unappliedBytesMax - 4 * TARGET_BYTES_MIN;

/**
 * Chooses the transaction size and the backlog limits for a table of `tableBytes`.
 * @param bytesPerMs the store's speed, measured during its last large transaction.
 */
export function planApplying(tableBytes: number, bytesPerMs: number): ApplyPlan {
  const sizeFactor = factorOf(tableBytes / (48 * MIB));
  const transactionBytes = bytesPerMs * TRANSACTION_MS_MAX;
  const buffersMax = clamp(Math.round(transactionBytes / BUFFER_BYTES), 1, TRANSACTION_BUFFERS_MAX);
  const targetBytesMax = sizeFactor * TARGET_BYTES_MIN;
  return {
    gatherFactor: factorOf(Math.min(sizeFactor, buffersMax)),
    buffersMax,
    backlogTargetBytes: clamp(TRANSACTIONS_PER_TARGET * transactionBytes, TARGET_BYTES_MIN, targetBytesMax),
    // Unlike `backlogTargetBytes`, this limit does not depend on the store's measured speed. If it did, one
    // slow transaction could push the limit below the current backlog, and all commits would stall.
    backlogBytesMax: targetBytesMax + MARGIN_BYTES,
  };
}

/**
 * Rounds a ratio down to 1, 2 or 4. The result is the factor by which a node enlarges its transactions.
 *
 * Two nodes can compare their tables only when both have ended a transaction at the same LSN. With powers of
 * two, that still happens from time to time if the nodes use different factors.
 */
function factorOf(ratio: number): ApplyPlan['gatherFactor'] {
  return ratio < 2 ? 1 : ratio < 4 ? 2 : 4;
}

function clamp(value: number, min: number, max: number): number {
  return Math.min(Math.max(value, min), max);
}
