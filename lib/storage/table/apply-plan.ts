/**
 * Decides how large SQLite's transactions are, and how many logged operations may wait for them (the
 * backlog).
 *
 * A large table gets larger transactions. Its keys are spread over many pages, so a small transaction would
 * write a whole page for each key. In a large transaction, several keys share a page.
 *
 * Two limits keep a transaction from growing too large:
 * - Its duration. Exports, deleting by prefix or by expiry, and shutting down must all wait for the transaction.
 * - The bytes that it writes. Pages that outgrow SQLite's cache go to its WAL early. If one of them changes again, the
 *   commit rewrites the checksums of all later pages, so the disk gets them twice. That burst also delays other
 *   disk syncs, and clients are waiting for those syncs.
 */
import { LIMITS, MIB } from '../../base/limits.ts';

/** The cost of a recent SQLite transaction. */
export interface ApplyCost {
  /** The bytes of logged operations that SQLite applied per millisecond. */
  readonly bytesPerMs: number;
  /** The bytes that SQLite wrote to its WAL for each byte of logged operations. */
  readonly amplification: number;
}

/** Until a transaction has been measured, the plan assumes the highest cost, and keeps transactions small. */
export const UNKNOWN_COST: ApplyCost = { bytesPerMs: 0, amplification: Infinity };

export interface ApplyPlan {
  /**
   * A multiplier that makes SQLite transactions larger and rarer. Operations are collected in memory until
   * they fill `gatherFactor` buffers, or until a delay has passed. That delay is also multiplied by
   * `gatherFactor`.
   */
  readonly gatherFactor: 1 | 2 | 4;
  /** One SQLite transaction applies at most this many buffers of operations (see `BUFFER_BYTES`). */
  readonly buffersMax: number;
  /** One SQLite transaction stops at this many bytes of operations, even if that splits a buffer. */
  readonly transactionBytesMax: number;
  /**
   * The target size of the backlog: the logged operations that SQLite has not applied yet. Writes are slowed
   * down to keep the backlog below this size.
   */
  readonly backlogTargetBytes: number;
  /** The limit for the backlog. Above this limit, new writes wait until a SQLite transaction ends. */
  readonly backlogBytesMax: number;
}

/** Unapplied operations are kept in buffers of about this size. */
export const BUFFER_BYTES = 8 * MIB;

/**
 * The size of the writer's SQLite page cache. It holds the whole index of idempotency records. Their ids are
 * random, so inserts touch pages all over that index.
 */
export const WRITER_CACHE_BYTES = 48 * MIB;

const TRANSACTION_BUFFERS_MAX = 8;
const TRANSACTION_MS_MAX = 6_000;
/** A transaction should write at most this much to SQLite's WAL. */
const TRANSACTION_WRITTEN_BYTES_MAX = 160 * MIB;
/**
 * Above this `amplification`, almost every key of a transaction is on a different page. A large transaction
 * then saves nothing, so its pages should fit into the writer's cache, with a margin for a wrong estimate.
 */
const SCATTERED_AMPLIFICATION = 10;
const SCATTERED_WRITTEN_BYTES_MAX = WRITER_CACHE_BYTES - 8 * MIB;
const UNMEASURED_TRANSACTION_BYTES_MAX = 2 * MIB;
const TARGET_BYTES_MIN = 32 * MIB;
/** The target size of the backlog, as a multiple of the size of one SQLite transaction. */
const TRANSACTIONS_PER_TARGET = 2.5;
const MARGIN_BYTES = LIMITS.unappliedBytesMax - 4 * TARGET_BYTES_MIN;

/** Chooses the transaction size and the backlog limits for a table of `tableBytes`. */
export function planApplying(tableBytes: number, { bytesPerMs, amplification }: ApplyCost): ApplyPlan {
  const sizeFactor = factorOf(tableBytes / (48 * MIB));
  const transactionBytes = Math.min(
    bytesPerMs * TRANSACTION_MS_MAX,
    TRANSACTION_WRITTEN_BYTES_MAX / amplification,
  );
  const buffersMax = clamp(Math.round(transactionBytes / BUFFER_BYTES), 1, TRANSACTION_BUFFERS_MAX);
  const targetBytesMax = sizeFactor * TARGET_BYTES_MIN;
  const isScattered = sizeFactor > 1 && amplification > SCATTERED_AMPLIFICATION;
  const scatteredBytesMax =
    amplification === Infinity
      ? UNMEASURED_TRANSACTION_BYTES_MAX
      : SCATTERED_WRITTEN_BYTES_MAX / amplification;
  return {
    gatherFactor: factorOf(Math.min(sizeFactor, buffersMax)),
    buffersMax,
    transactionBytesMax: isScattered ? scatteredBytesMax : Infinity,
    backlogTargetBytes: clamp(TRANSACTIONS_PER_TARGET * transactionBytes, TARGET_BYTES_MIN, targetBytesMax),
    // This limit must not depend on SQLite's measured speed. Otherwise one slow transaction could lower the
    // limit below the current backlog, and all writes would stall.
    backlogBytesMax: targetBytesMax + MARGIN_BYTES,
  };
}

/**
 * Rounds a number down to 1, 2 or 4. The resulting factor multiplies the time between a node's SQLite
 * transactions.
 *
 * Two nodes can compare their table checksums only at an LSN at which both ended a transaction. The factors
 * are powers of two, so that nodes with different factors still have such LSNs in common.
 */
function factorOf(ratio: number): ApplyPlan['gatherFactor'] {
  return ratio < 2 ? 1 : ratio < 4 ? 2 : 4;
}

function clamp(value: number, min: number, max: number): number {
  return Math.min(Math.max(value, min), max);
}
