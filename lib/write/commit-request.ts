/** The writes that `GroupCommit.execute` takes, and their outcomes. */
import type { EpochHistory } from '../protocol/epoch-history.ts';
import type { CountRefusal } from '../protocol/increment.ts';
import type { DataOperation } from '../protocol/operation.ts';
import type { ByteRange, EncodedPuts, ValueRange } from '../protocol/operation-codec.ts';
import type { WalkedTree } from '../protocol/page-walk.ts';
import type { QueueRole } from '../redis/protocol/redis-document.ts';
import type { AliasedRequest, RequestedOperation } from '../protocol/requested-operation.ts';
import type { Growth, PagedChange } from './pages/paged-change.ts';

export type CommitRequest = PlainSetCommit | PutsCommit | OperationsCommit;

export function callbacksOf(write: CommitRequest): Pick<Commit, 'onFailed'> {
  return write.kind === 'plain-set' ? write.listener : write;
}

/**
 * A request to write one key, without a condition.
 *
 * Most writes are of this kind, so the type is designed to need few allocations. The key and the value are
 * bytes, not strings. The caller may reuse those bytes as soon as `GroupCommit.execute` returns.
 */
export interface PlainSetCommit {
  readonly kind: 'plain-set';
  readonly key: ByteRange;
  readonly value: ValueRange;
  /** How long the key lives before it expires. If undefined, the key never expires. */
  readonly ttlMs: number | undefined;
  /** Identifies the request if it has an idempotency key, so that a retry is not written again. */
  readonly request?: AliasedRequest | undefined;
  readonly listener: SyncListener;
}

export interface SyncListener {
  /**
   * Called when the write is on this node's disk and visible to reads.
   * @param history the list of the log's epochs, for finding out which epoch `lsn` belongs to.
   * @param isReplayed true if the request is a retry, and `lsn` belongs to its first attempt.
   */
  onSynced(lsn: number, history: EpochHistory, isReplayed?: true): void;
  /**
   * Called if the write fails, for example because the queue or the disk is full. With the error code
   * `outcome-unknown`, the write may have been stored anyway.
   */
  onFailed(error: unknown): void;
}

/** Receives the result of a write. The callbacks must not throw, and must return quickly. */
export interface ResultCallbacks<Result> {
  readonly onResult: (result: Result) => void;
  readonly onFailed: (error: unknown) => void;
}

/** A quota that is used up. */
export interface ReachedQuota {
  /** @throws ShiplogError `quota-exceeded` unless the quota allows this growth. */
  admit(growth: Growth, workerWrite?: WorkerWrite): void;
}

/**
 * The reason why a write may exceed a storage quota a little, so that workers can still drain job queues:
 * - `declared`: the client is configured as a worker, so any of its writes qualifies.
 * - `dequeue`: the write removes a job from a queue. It may also store the job elsewhere, as LMOVE does.
 * - `bookkeeping`: it is a small write of a worker, such as a heartbeat.
 */
export type WorkerWrite = 'declared' | 'dequeue' | 'bookkeeping';

/**
 * A storage quota that is full or nearly full. Pushes of new jobs are rejected before the quota is used up.
 * That leaves space for the writes that workers need to finish the existing jobs (see queues/README.md).
 */
export interface TightQuota {
  /**
   * Decides whether a request may exceed the quota because a worker needs it to process jobs. If so, returns
   * the reason, such as `dequeue`. Otherwise returns undefined.
   * @throws ShiplogError `quota-exceeded` if the request pushes to a list, and the quota has no room for the
   *   push.
   */
  review(change: PagedChange, origin: Origin): WorkerWrite | undefined;
}

export type Origin = Pick<Commit, 'isMerged' | 'role'>;

/** A request whose operations are written atomically, with consecutive LSNs. */
export interface Commit extends ResultCallbacks<CommitOutcome> {
  /**
   * True if the client sent the operations as a batch. A batch is stored differently from other requests:
   * - It never shares a log frame (a checksummed block of the log) with another request.
   * - The response that is saved for retries has a separate result for each operation.
   */
  readonly isBatch: boolean;
  /**
   * If true, `onResult` is called only after the log is synced to disk.
   *
   * If false, `onResult` gets `accepted` as soon as the primary has decided to log the write. `onResult` or
   * `onFailed` may later be called again for the same write, and must ignore that call.
   */
  readonly awaitsSync: boolean;
  /**
   * Set if the client sent an idempotency key. If the node has already executed a request with that key, it
   * returns the stored outcome and writes nothing.
   */
  readonly request?: AliasedRequest | undefined;
  /**
   * Set instead of `request` if this write combines several client requests, each with its own idempotency
   * key. If the node has already executed one of them, it writes nothing. It then reports
   * `precondition-failed`, with -1 in place of the index of a failed operation.
   */
  readonly sharedBy?: readonly SharingRequest[];
  /**
   * Set if the client's storage quota was full when the write arrived. The write is then refused if it adds
   * data. The write queue first checks whether the write is a retry of one that has already succeeded: such a
   * retry must get the original result, not a quota error.
   */
  readonly reachedQuota?: ReachedQuota | undefined;
  /**
   * Set if the client's storage quota is nearly full. The primary may then reject pushes to lists, to save
   * the remaining space for the workers that drain job queues.
   */
  readonly tightQuota?: TightQuota | undefined;
  /**
   * True if the request combines several Redis transactions, which can be retried separately if it is
   * rejected.
   */
  readonly isMerged?: boolean;
  /** Whether the Redis client is a worker or a producer of a job queue. Only Redis gateways set this. */
  readonly role?: QueueRole | undefined;
  /**
   * The pages that a large collection still uses, if the caller has already listed them to find unused pages
   * to delete. Before the commit, `PageKeeper` checks that the request deletes no page that is in use. This
   * list saves it from traversing the collection a second time.
   */
  readonly walkedTree?: WalkedTree | undefined;
  /**
   * When the condition of the operation at `index` fails, the node normally stores the failure, so that a
   * retry of the request gets the same response. Return true to skip that if every retry will fail anyway.
   * For example, a write that requires an outdated version of a key can never succeed.
   */
  readonly failsForGood?: ((index: number) => boolean) | undefined;
  /**
   * Set if the request only stores cache entries (keys that may be evicted). Losing those in a crash is
   * harmless, so the primary may acknowledge the request before it is on disk, with the outcome `accepted`.
   * It does so only if `fill.isAllowed()` is true, and no other write to these keys is in flight.
   */
  readonly fill?: Fill | undefined;
  /**
   * The key locks of the transaction that sent this request. The request may write the locked keys, while
   * other writers must wait (see staging/README.md).
   */
  readonly ownLocks?: KeyLocks | undefined;
  /**
   * A transaction that deletes too many keys for one request uploads the deletes before its final batch. This
   * function returns them, so that they commit atomically with that batch. It returns undefined if the
   * transaction was aborted. The batch then fails with `precondition-failed`.
   * @param ownBytes the size of the final batch in the log, without the uploaded deletes.
   * @throws ShiplogError `batch-too-large`.
   */
  readonly stagedDeletes?: (ownBytes: number) => StagedDeletes | undefined;
}

/** The keys that one transaction has locked against other writers. */
export interface KeyLocks {
  isLocked(key: string): boolean;
}

/**
 * The deletes that a large transaction has sent ahead of its commit. They are already checked and encoded, so
 * that the write queue need not process them one by one.
 */
export interface StagedDeletes {
  readonly payloads: readonly Buffer[];
  readonly bytes: number;
  readonly operationCount: number;
  /** The size of the deleted keys and their values. */
  readonly freedBytes: number;
}

export interface SharingRequest {
  readonly request: AliasedRequest;
  /**
   * The response that a retry of this request will get. If the write's preconditions hold, the primary stores
   * the response in the request's idempotency record, atomically with the write.
   */
  readonly outcome: string | undefined;
}

/**
 * A write that the primary might acknowledge before it is on disk. It only sets cache keys that could be
 * evicted anyway, so losing it in a crash is acceptable (see fills/README.md).
 */
export interface Fill {
  readonly keys: readonly string[];
  /**
   * Returns true if the request may be acknowledged before it is on disk. Before acknowledging it, the caller
   * must also check that no other write to any of `keys` is in flight.
   */
  readonly isAllowed: () => boolean;
}

/** Writes unconditional puts, which the caller has encoded already. */
export interface PutsCommit extends Commit {
  readonly kind: 'puts';
  readonly puts: EncodedPuts;
}

/**
 * An atomic batch of operations of any kind. If the condition of one operation fails, nothing is written.
 * Several operations may use the same key. Deleting a missing key, or changing its TTL, logs nothing.
 */
export interface OperationsCommit extends Commit {
  readonly kind: 'operations';
  readonly operations: readonly ConditionalOperation[];
  /**
   * If set, this function decides for each put and delete whether it is logged or skipped. It replaces the
   * default rule, which skips deletes of missing keys.
   */
  readonly guard?: Guard;
}

/**
 * Lets the sender of a request cancel individual puts and deletes at the last moment. The write queue calls
 * this function for each of them in order, just before it logs the request. Return true to write the
 * operation, or false to skip it.
 * @param unsyncedWriteOf returns a key's latest write if that write is not on disk yet. A read would miss it.
 */
export type Guard = (
  operation: DataOperation,
  unsyncedWriteOf: (key: string) => DataOperation | undefined,
) => boolean;

export interface ConditionalOperation {
  readonly operation: RequestedOperation;
  /**
   * The condition is checked against the key's state before the request, even if an earlier operation of the
   * same request writes the key.
   */
  readonly condition?: CommitCondition | undefined;
}

/**
 * Returns whether an operation may go ahead. `currentLsn` is the LSN of the key's last write, or null if the
 * key does not exist. `hasUnsyncedWrite` is true if the table does not show that write or delete yet.
 */
export type CommitCondition = (currentLsn: number | null, hasUnsyncedWrite?: boolean) => boolean;

export type CommitOutcome = FinalOutcome | Accepted;

export type FinalOutcome = (Written | PreconditionFailed | NotCounted) & {
  /**
   * The log must be durable up to this LSN before the client gets its response. It is normally the LSN of the
   * request's last write. A request that wrote nothing has one too: its condition may have failed because of
   * an earlier write that a crash could still undo.
   */
  readonly endLsn: number;
  /** Set if the request was a retry, and this is the stored outcome of the first attempt. */
  readonly isReplayed?: true;
};

interface Written {
  readonly outcome: 'written';
  /** The LSN of each operation, or null for one that wrote nothing, such as a delete of a missing key. */
  readonly lsns: readonly (number | null)[];
  readonly counts?: Counts;
}

/** Nothing was written, because the condition of the operation at `index` does not hold. */
interface PreconditionFailed {
  readonly outcome: 'precondition-failed';
  readonly index: number;
  readonly currentLsn: number | null;
}

/** Nothing was written, because the increment at `index` failed. For example, the value was not a number. */
interface NotCounted {
  readonly outcome: 'not-counted';
  readonly index: number;
  readonly refusal: CountRefusal;
}

/**
 * The outcome of a write that is acknowledged before it is on disk. The primary has validated the write, but
 * reports no log position for it, and a crash could still lose it.
 */
interface Accepted {
  readonly outcome: 'accepted';
  readonly isWritten: readonly boolean[];
  readonly counts?: Counts;
}

/**
 * The results of a request's increments: each counter's new value, by the operation's index in the request.
 */
export type Counts = ReadonlyMap<number, string>;
