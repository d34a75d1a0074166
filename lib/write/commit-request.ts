/** The writes that `GroupCommit.execute` takes, and their outcomes. */
import type { EpochHistory } from '../protocol/epoch-history.ts';
import type { CountRefusal } from '../protocol/increment.ts';
import type { DataOperation } from '../protocol/operation.ts';
import type { ByteRange, EncodedPuts, ValueRange } from '../protocol/operation-codec.ts';
import type { WalkedTree } from '../protocol/page-walk.ts';
import type { QueueRole } from '../protocol/redis-document.ts';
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
 * The kinds of write with which a job queue's worker may exceed a storage quota a little: any write of a
 * client that is configured as a worker, a dequeue (which includes storing the dequeued job elsewhere), and a
 * small bookkeeping write such as a heartbeat.
 */
export type WorkerWrite = 'declared' | 'dequeue' | 'bookkeeping';

/**
 * A storage quota that is full or nearly full. Its last part is reserved for the workers of job queues, so
 * that they can still drain their queues (see queues/README.md).
 */
export interface TightQuota {
  /**
   * Checks whether the request is one that a job queue's worker needs to make progress, such as a dequeue,
   * and so may exceed the quota. Returns the kind of write if so, and undefined otherwise.
   * @throws ShiplogError `quota-exceeded` if the request pushes to a list, and the quota has no room for the
   *   push.
   */
  review(change: PagedChange, origin: Origin): WorkerWrite | undefined;
}

export type Origin = Pick<Commit, 'isMerged' | 'role'>;

/** A request whose operations are written atomically, with consecutive LSNs. */
export interface Commit extends ResultCallbacks<CommitOutcome> {
  /**
   * True if the client sent the operations as a batch. A batch is logged in a frame (the log's checksummed
   * unit) of its own, whereas other requests may share one. Its idempotency record, from which retries are
   * answered, has a result for each operation.
   */
  readonly isBatch: boolean;
  /**
   * If true, the outcome is reported only after the log is synced to disk.
   *
   * If false, the outcome `accepted` is reported as soon as the write has passed all checks. Further callbacks
   * may follow, and the caller must ignore them.
   */
  readonly awaitsSync: boolean;
  /**
   * Set if the client sent an idempotency key. If the node has already executed a request with that key, it
   * returns the stored outcome and writes nothing.
   */
  readonly request?: AliasedRequest | undefined;
  /**
   * Set instead of `request` if the operations come from several client requests, each with its own
   * idempotency key. If the node has already executed one of them, nothing is written. The outcome is then
   * `precondition-failed` with `index` -1, since no particular operation has failed.
   */
  readonly sharedBy?: readonly SharingRequest[];
  /**
   * Set if the client's quota was used up when the write arrived. The write is then refused if it adds data.
   * The write queue checks the quota last, so that a retry still gets the outcome of its first attempt.
   */
  readonly reachedQuota?: ReachedQuota | undefined;
  /**
   * Set if the client's quota is nearly full. Pushes to lists may then be rejected already, to leave room for
   * the workers that drain job queues. Only batch requests need this field, because gateways and imports
   * write lists in no other way.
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
   * Set if the request deletes unreferenced pages of a large collection, which the caller has found by
   * traversing the collection's tree. `PageKeeper` must verify that no deleted page is still in use, and
   * reuses this result of the traversal instead of repeating it.
   */
  readonly walkedTree?: WalkedTree | undefined;
  /**
   * Returns true if the condition of the operation at `index` can never hold again once it has failed. The
   * node then need not store the failure in an idempotency record, because a retry fails in the same way.
   */
  readonly failsForGood?: ((index: number) => boolean) | undefined;
  /**
   * Set if the request may qualify as an asynchronous cache write, which is acknowledged before it is on
   * disk. If it qualifies, the write queue reports `accepted` at once, as if `awaitsSync` were false.
   */
  readonly fill?: Fill | undefined;
  /**
   * The key locks of the transaction that sent this request. The request may write the locked keys, while
   * other writers must wait (see staging/README.md).
   */
  readonly ownLocks?: KeyLocks | undefined;
  /**
   * Returns the deletes that a large transaction has sent in advance, which commit atomically with this
   * batch. If it returns undefined, the transaction has been aborted, and the outcome is
   * `precondition-failed`.
   * @param ownBytes the size of the batch's own operations in the log.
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
   * The response to store in the request's idempotency record if all conditions hold. The record is logged
   * atomically with the operations.
   */
  readonly outcome: string | undefined;
}

/**
 * A candidate for an asynchronous cache write: a request that only puts evictable keys, and may be
 * acknowledged before it is on disk (see fills/README.md).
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
 * Writes any operations. None is written unless all their conditions hold. A key may occur more than once. A
 * delete or a touch of a missing key is not logged.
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
 * Returns whether an operation should be logged or skipped. The write queue calls a guard for each operation
 * in order, right before it adds the request to the log.
 * @param unsyncedWriteOf returns a key's last write that reads can't see yet, if there is one.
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
 * key does not exist.
 */
export type CommitCondition = (currentLsn: number | null) => boolean;

export type CommitOutcome = FinalOutcome | Accepted;

export type FinalOutcome = (Written | PreconditionFailed | NotCounted) & {
  /**
   * The LSN of the request's last write. If the request wrote nothing, for example because a condition
   * failed, this LSN covers the earlier writes that it has seen. They must be durable before the client is
   * answered.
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

/** The request has passed all checks, but is not synced: it has no LSNs yet, and may still be lost. */
interface Accepted {
  readonly outcome: 'accepted';
  readonly isWritten: readonly boolean[];
  readonly counts?: Counts;
}

/** Maps the index of each increment to the new value of its key. */
export type Counts = ReadonlyMap<number, string>;
