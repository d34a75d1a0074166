/**
 * Decides how large SQLite's transactions are, and how many logged operations may wait for them (the
 * backlog).
 *
 * A large table gets larger transactions. Its keys are spread over many pages, so a small transaction would
 * write a whole page for each key. In a large transaction, several keys share a page.
 *
 * A transaction must not take too long, though. Listing keys, deleting expired keys and shutting down all
 * have to wait for it.
 */
import { LIMITS, MIB } from '../../base/limits.ts';

export interface ApplyPlan {
  /**
   * A multiplier that makes SQLite transactions larger and rarer. Operations are collected in memory until
   * they fill this many buffers, or until this many times the base delay has passed.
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
 * Under constant heavy load, writes are slowed down so that about this many transactions' worth of operations
 * are waiting to be applied to SQLite.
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
    // Commits stall while more than this many bytes wait for SQLite, so keep the limit independent of
    // SQLite's measured speed. Otherwise one slow transaction could lower the limit and stall all commits.
    backlogBytesMax: targetBytesMax + MARGIN_BYTES,
  };
}

/**
 * Rounds a ratio down to 1, 2 or 4. A node multiplies the time between its SQLite transactions by the result.
 *
 * With powers of two, nodes with different factors still end some transactions at the same LSN. Only there
 * can they compare the checksums of their tables.
 */
function factorOf(ratio: number): ApplyPlan['gatherFactor'] {
  return ratio < 2 ? 1 : ratio < 4 ? 2 : 4;
}

function clamp(value: number, min: number, max: number): number {
  return Math.min(Math.max(value, min), max);
}
