/**
 * Decides how many logged operations may wait for SQLite (the backlog), and how large transactions are.
 *
 * A large table gets larger transactions. In a small transaction, each random key dirties a different page.
 * In a large one, several keys share each page write. The duration of a transaction is limited too, because
 * key listings, expiry and a clean stop wait for it.
 */
import { LIMITS, MIB } from '../../base/limits.ts';

export interface ApplyPlan {
  /**
   * A higher factor makes transactions larger and rarer. A transaction starts when this many buffers of
   * operations are full, or when this many times the usual delay has passed.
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
 * The target size of the backlog, measured in transactions. Under constant heavy load, the write throttle
 * keeps the backlog near this size.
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
    // Unlike the target above, this limit ignores the measured speed. Otherwise one slow transaction could
    // push the limit below the current backlog, which would stall all commits.
    backlogBytesMax: targetBytesMax + MARGIN_BYTES,
  };
}

/**
 * Rounds a ratio down to 1, 2 or 4.
 *
 * The result scales a node's transaction size. Powers of two make differently sized transactions line up, so
 * two nodes sometimes end a transaction at the same LSN. There they can compare their tables.
 */
function factorOf(ratio: number): ApplyPlan['gatherFactor'] {
  return ratio < 2 ? 1 : ratio < 4 ? 2 : 4;
}

function clamp(value: number, min: number, max: number): number {
  return Math.min(Math.max(value, min), max);
}
