/**
 * Decides how large SQLite's transactions are, and how many logged operations may wait for them (the
 * backlog).
 *
 * The keys of a large table are spread over many pages, so a small transaction writes a whole page for each key.
 * If writes come fast enough for keys to share pages, the node gathers them for as long as its memory allows.
 *
 * Otherwise a large transaction may gain nothing, and its measured cost limits it:
 * - Its duration. Exports, deleting by prefix, and shutting down must all wait for the transaction.
 * - The bytes that it writes. Pages that outgrow SQLite's cache go to its WAL early. If one of them changes again, the
 *   commit rewrites the checksums of all later pages, so the disk gets them twice.
 */
import { GIB, KIB, LIMITS, MIB } from '../../base/limits.ts';
import type { MemoryScale } from '../../env/memory-limit.ts';
import type { Batch } from '../../protocol/operation.ts';

/** The cost of a recent SQLite transaction. */
export interface ApplyCost {
  /** The bytes of logged operations that SQLite applied per millisecond. */
  readonly bytesPerMs: number;
  /** The bytes that SQLite wrote to its WAL for each byte of logged operations. */
  readonly amplification: number;
}

/** Until a transaction has been measured, the plan assumes the highest cost, and keeps transactions small. */
export const UNKNOWN_COST: ApplyCost = { bytesPerMs: 0, amplification: Infinity };

/** How fast the log grows. */
export interface WriteRate {
  readonly operationsPerMs: number;
  readonly bytesPerMs: number;
}

export const NO_WRITES: WriteRate = { operationsPerMs: 0, bytesPerMs: 0 };

export interface ApplyConditions {
  readonly tableBytes: number;
  readonly freeDiskBytes: number;
  readonly memoryScale: MemoryScale;
  /** True if quotas or eviction depend on the table's sizes, which count only applied writes. */
  readonly isMetered: boolean;
  readonly rate: WriteRate;
  readonly cost: ApplyCost;
}

export interface ApplyPlan {
  /**
   * Operations are collected in memory for up to this many times `LIMITS.applyDelayMs`, or until they fill this
   * many buffers or `buffersMax`.
   *
   * Two nodes can compare their table checksums only at an LSN at which both ended a transaction. The factor is
   * a power of two, so that nodes with different factors still have such LSNs in common.
   */
  readonly gatherFactor: number;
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

/** Unapplied operations are kept in buffers of about this size, or of this many operations. */
export const BUFFER_BYTES = 8 * MIB;
export const BUFFER_OPERATIONS_MAX = 65_536;

/**
 * The size of the writer's SQLite page cache. It holds the whole index of idempotency records. Their ids are
 * random, so inserts touch pages all over that index.
 */
export const WRITER_CACHE_BYTES = 48 * MIB;

const PAGE_BYTES = 4 * KIB;
/** With this many random writes for each page of the table, sharing saves a fifth of the pages. */
const SHARING_OPERATIONS_PER_PAGE = 1 / 2;
/** A gathered transaction may write this much to SQLite's WAL, and at most this share of the free disk space. */
const GATHERED_WRITTEN_BYTES_MAX = GIB;
const GATHERED_DISK_SHARE = 1 / 4;

const TRANSACTION_BUFFERS_MAX = 8;
const TRANSACTION_MS_MAX = 6_000;
/** Any other transaction should write at most this much to SQLite's WAL. */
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

export function planApplying(conditions: ApplyConditions): ApplyPlan {
  const sizeFactor = factorOf(conditions.tableBytes / (48 * MIB));
  const memoryFactor = Math.min(sizeFactor, 4 * conditions.memoryScale);
  const largest = {
    gatherFactor: sizeFactor ** 2,
    buffersMax: 2 * memoryFactor,
    transactionBytesMax: Infinity,
    backlogTargetBytes: memoryFactor * TARGET_BYTES_MIN,
    // This limit must not depend on SQLite's measured speed. Otherwise one slow transaction could lower the
    // limit below the current backlog, and all writes would stall.
    backlogBytesMax: memoryFactor * TARGET_BYTES_MIN + MARGIN_BYTES,
  };
  if (sizeFactor > 1 && paysToGather(largest, conditions)) return largest;

  const { bytesPerMs, amplification } = conditions.cost;
  const transactionBytes = Math.min(
    bytesPerMs * TRANSACTION_MS_MAX,
    TRANSACTION_WRITTEN_BYTES_MAX / amplification,
  );
  const affordableBuffers = TRANSACTION_BUFFERS_MAX * conditions.memoryScale;
  const buffersMax = clamp(Math.round(transactionBytes / BUFFER_BYTES), 1, affordableBuffers);
  const isScattered = sizeFactor > 1 && amplification > SCATTERED_AMPLIFICATION;
  const scatteredBytesMax =
    amplification === Infinity
      ? UNMEASURED_TRANSACTION_BYTES_MAX
      : SCATTERED_WRITTEN_BYTES_MAX / amplification;
  const targetBytes = TRANSACTIONS_PER_TARGET * transactionBytes;
  return {
    gatherFactor: factorOf(Math.min(sizeFactor, buffersMax)),
    buffersMax,
    transactionBytesMax: isScattered ? scatteredBytesMax : Infinity,
    backlogTargetBytes: clamp(targetBytes, TARGET_BYTES_MIN, largest.backlogTargetBytes),
    backlogBytesMax: largest.backlogBytesMax,
  };
}

/** The `backlogBytesMax` of the largest tables. */
export function backlogBytesMaxAt(memoryScale: MemoryScale): number {
  return 4 * memoryScale * TARGET_BYTES_MIN + MARGIN_BYTES;
}

/** Goes by the log's timestamps, so a replay and a replica that catches up see the rate of the clients. */
export function writeRateOf(batches: readonly Batch[], bytes: number): WriteRate {
  const [first, last] = [batches[0]!, batches.at(-1)!];
  const spanMs = Math.max(last.wallMs - first.wallMs, LIMITS.applyDelayMs);
  return { operationsPerMs: (last.lastLsn - first.firstLsn + 1) / spanMs, bytesPerMs: bytes / spanMs };
}

/** The speed of SQLite does not matter here: the slower it is, the more a small transaction costs. */
function paysToGather(
  { gatherFactor, buffersMax }: ApplyPlan,
  { tableBytes, freeDiskBytes, isMetered, rate }: ApplyConditions,
): boolean {
  const gatherMs = Math.min(
    gatherFactor * LIMITS.applyDelayMs,
    (buffersMax * BUFFER_BYTES) / rate.bytesPerMs,
  );
  const operationCount = Math.min(gatherMs * rate.operationsPerMs, buffersMax * BUFFER_OPERATIONS_MAX);
  const sharesPages = operationCount >= (SHARING_OPERATIONS_PER_PAGE * tableBytes) / PAGE_BYTES;
  const writtenBytes = Math.min(tableBytes, operationCount * PAGE_BYTES);
  const fits = writtenBytes <= Math.min(GATHERED_WRITTEN_BYTES_MAX, GATHERED_DISK_SHARE * freeDiskBytes);
  return sharesPages && fits && !isMetered;
}

function factorOf(ratio: number): 1 | 2 | 4 {
  return ratio < 2 ? 1 : ratio < 4 ? 2 : 4;
}

function clamp(value: number, min: number, max: number): number {
  return Math.min(Math.max(value, min), max);
}
