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

/** These writes of a queue's worker may exceed a quota a little. A take includes the storing of a taken job. */
export type WorkerWrite = 'declared' | 'take' | 'upkeep';

/** A quota that is used up, or nearly so. It keeps its last part for the workers of job queues: see queues/README.md. */
export interface TightQuota {
  /** @throws ShiplogError `quota-exceeded` for a push that the quota has no room for. */
  review(change: PagedChange, origin: Origin): WorkerWrite | undefined;
}

export type Origin = Pick<Commit, 'isMerged' | 'role'>;

/** A request whose operations are written atomically, with consecutive LSNs. */
export interface Commit extends ResultCallbacks<CommitOutcome> {
  /**
   * True for a client's batch, which gets a log frame of its own, and an idempotency record with a result for
   * each operation. Other requests share frames.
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
   * Set instead of `request` if several requests share these operations. If one of them has a record already, nothing is
   * written, and the outcome is `precondition-failed` at the index -1.
   */
  readonly sharedBy?: readonly SharingRequest[];
  /**
   * Set if the client's quota was used up when the write arrived. The write is then refused if it adds data.
   * The queue decides that last, so a retry still gets the outcome of its first attempt.
   */
  readonly reachedQuota?: ReachedQuota | undefined;
  /** Only batches need this, because gateways and imports write lists in no other way. */
  readonly tightQuota?: TightQuota | undefined;
  /** True if the request is known to merge several transactions, which its sender can send apart. */
  readonly isMerged?: boolean;
  /** Only gateways name a role. */
  readonly role?: QueueRole | undefined;
  /** With this tree, the keeper of pages checks the deletes of its orphans without a walk through all of it. */
  readonly walkedTree?: WalkedTree | undefined;
  /**
   * Returns true if the condition at this index can never hold again once it has failed. Such a failure needs no
   * idempotency record, because each further attempt fails too.
   */
  readonly failsForGood?: ((index: number) => boolean) | undefined;
  /** If the queue takes the request for a fill, it reports `accepted` at once, as if `awaitsSync` were false. */
  readonly fill?: Fill | undefined;
  /** The locks of the transaction to which this request belongs: see staging/README.md. */
  readonly ownLocks?: KeyLocks | undefined;
  /**
   * Returns the deletes that join this batch in its frame. If it returns undefined, the transaction has been aborted,
   * and the outcome is `precondition-failed`.
   * @param ownBytes the size of the batch's own operations in the log.
   * @throws ShiplogError `batch-too-large`.
   */
  readonly stagedDeletes?: (ownBytes: number) => StagedDeletes | undefined;
}

/** The keys that one transaction has locked against other writers. */
export interface KeyLocks {
  isLocked(key: string): boolean;
}

/** Deletes that are checked and encoded already, so that the queue has no work for each of them. */
export interface StagedDeletes {
  readonly payloads: readonly Buffer[];
  readonly bytes: number;
  readonly operationCount: number;
  /** The size of the deleted keys and their values. */
  readonly freedBytes: number;
}

export interface SharingRequest {
  readonly request: AliasedRequest;
  /** If all conditions hold, this text goes into the request's record, in the frame of the operations. */
  readonly outcome: string | undefined;
}

/** Describes a request that only puts evictable keys: see fills/README.md. */
export interface Fill {
  readonly keys: readonly string[];
  /** Returns true if the request may be answered before its sync, provided that no write of its keys is under way. */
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
  /** If present, this function alone says which of the puts and deletes are logged. */
  readonly guard?: Guard;
}

/**
 * The queue calls a guard for each operation in order, right before it adds the request to the log.
 * @param unsyncedWriteOf returns a key's last write that reads can't see yet, if there is one.
 */
export type Guard = (
  operation: DataOperation,
  unsyncedWriteOf: (key: string) => DataOperation | undefined,
) => boolean;

export interface ConditionalOperation {
  readonly operation: RequestedOperation;
  /** The condition does not see the effects of the earlier operations of its request. */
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
   * The LSN of the request's last write. If the request has changed no key, this is the LSN of the data on
   * which its outcome rests.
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
