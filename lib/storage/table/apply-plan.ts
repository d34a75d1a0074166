/**
 * Decides how far SQLite may trail the log. In a large table, each random key dirties a page of its own,
 * unless a transaction has so many keys that they share pages. So the backlog may grow with the table. But
 * lists of keys, expiry and a clean stop wait for the running transaction, so its duration is limited, too.
 */
import { LIMITS, MIB } from '../../base/limits.ts';

export interface ApplyPlan {
  /** A transaction waits for this many full buffers, or for this many times the usual delay. */
  readonly gatherFactor: 1 | 2 | 4;
  /** A transaction takes at most this many buffers. */
  readonly buffersMax: number;
  /** The throttle keeps the unapplied bytes below this target. */
  readonly backlogTargetBytes: number;
  /** Above this limit, commits wait until a transaction ends. */
  readonly backlogBytesMax: number;
}

/** Unapplied operations are kept in buffers of about this size. */
export const BUFFER_BYTES = 8 * MIB;

const TRANSACTION_BUFFERS_MAX = 8;
const TRANSACTION_MS_MAX = 6_000;
const TARGET_BYTES_MIN = 32 * MIB;
/** Under the throttle, the backlog settles at about this many transactions. */
const TRANSACTIONS_PER_TARGET = 2.5;
const MARGIN_BYTES = LIMITS.unappliedBytesMax - 4 * TARGET_BYTES_MIN;

/** @param bytesPerMs how fast the store has applied its last large transaction. */
export function planApplying(tableBytes: number, bytesPerMs: number): ApplyPlan {
  const sizeFactor = factorOf(tableBytes / (48 * MIB));
  const transactionBytes = bytesPerMs * TRANSACTION_MS_MAX;
  const buffersMax = clamp(Math.round(transactionBytes / BUFFER_BYTES), 1, TRANSACTION_BUFFERS_MAX);
  const targetBytesMax = sizeFactor * TARGET_BYTES_MIN;
  return {
    gatherFactor: factorOf(Math.min(sizeFactor, buffersMax)),
    buffersMax,
    backlogTargetBytes: clamp(TRANSACTIONS_PER_TARGET * transactionBytes, TARGET_BYTES_MIN, targetBytesMax),
    // The limit ignores the speed: one slow transaction must not put the present backlog above it.
    backlogBytesMax: targetBytesMax + MARGIN_BYTES,
  };
}

/** The factors are powers of two, so that nodes with different ones still end some transactions together. */
function factorOf(ratio: number): ApplyPlan['gatherFactor'] {
  return ratio < 2 ? 1 : ratio < 4 ? 2 : 4;
}

function clamp(value: number, min: number, max: number): number {
  return Math.min(Math.max(value, min), max);
}
