/** The writes that `GroupCommit.execute` takes, and their outcomes. */
import type { ShiplogError } from '../base/errors.ts';
import type { EpochHistory } from '../protocol/epoch-history.ts';
import type { CountRefusal } from '../protocol/increment.ts';
import type { DataOperation } from '../protocol/operation.ts';
import type { ByteRange, EncodedPuts, ValueRange } from '../protocol/operation-codec.ts';
import type { WalkedTree } from '../protocol/page-walk.ts';
import type { Quota } from '../protocol/quota.ts';
import type { AliasedRequest, RequestedOperation } from '../protocol/requested-operation.ts';
import type { Growth } from './pages/paged-change.ts';

export type CommitRequest = PlainSetCommit | PutsCommit | OperationsCommit;

export function callbacksOf(write: CommitRequest): Pick<Commit, 'onFailed'> {
  return write.kind === 'plain-set' ? write.listener : write;
}

/**
 * An unconditional write of one key. Most writes are of this kind, so key and value stay bytes. The caller
 * may reuse them once `GroupCommit.execute` returns.
 */
export interface PlainSetCommit {
  readonly kind: 'plain-set';
  readonly key: ByteRange;
  readonly value: ValueRange;
  readonly ttlMs: number | undefined;
  readonly request?: AliasedRequest | undefined;
  readonly listener: SyncListener;
}

export interface SyncListener {
  /**
   * Called when the write is synced on this node, and visible.
   * @param isReplayed true for a retry. `lsn` then belongs to the first attempt.
   */
  onSynced(lsn: number, history: EpochHistory, isReplayed?: true): void;
  /** After the code `outcome-unknown`, the write may be stored anyway. */
  onFailed(error: unknown): void;
}

/** Receives the result of a write. The callbacks must not throw, and must return quickly. */
export interface ResultCallbacks<Result> {
  readonly onResult: (result: Result) => void;
  readonly onFailed: (error: unknown) => void;
}

/** A token's quota, as it was when a write arrived. */
export interface QuotaUsage extends Pick<Quota, 'name' | 'quotaBytes'> {
  readonly usedBytes: number;
  readonly isReached: boolean;
  /** @throws ShiplogError `quota-exceeded` unless a reached quota allows this growth. */
  admit(growth: Growth, mayExceed: boolean): void;
  /** Counts and logs a refusal, and returns its error. */
  refuse(texts?: RefusalTexts): ShiplogError;
}

export interface RefusalTexts {
  /** For the node's log. */
  readonly warning: string;
  /** For the client. */
  readonly advice: string;
}

/** A request whose operations are written atomically, with consecutive LSNs. */
export interface Commit extends ResultCallbacks<CommitOutcome> {
  /** A batch has a log frame of its own, and its idempotency record has a result for each operation. */
  readonly isBatch: boolean;
  /**
   * If false, `onResult` gets `accepted` before the sync. Either callback may then be called once more, and
   * must ignore that call.
   */
  readonly awaitsSync: boolean;
  /** Set if the client sent an idempotency key. A retry writes nothing, and gets the stored outcome. */
  readonly request?: AliasedRequest | undefined;
  /**
   * Replaces `request` if the commit combines several requests. If one of them is a retry, nothing is
   * written, and the outcome is `precondition-failed` with the index -1.
   */
  readonly sharedBy?: readonly SharingRequest[];
  /** The group checks it after the idempotency key, because a retry must get its original result. */
  readonly quota?: QuotaUsage | undefined;
  /** The pages that the caller has found in use, which saves `PageKeeper` a second traversal. */
  readonly walkedTree?: WalkedTree | undefined;
  /**
   * Returns true if the condition at `index` can never hold again once it has failed. The failure then needs
   * no idempotency record.
   */
  readonly failsForGood?: ((index: number) => boolean) | undefined;
  readonly fill?: Fill | undefined;
  /** The locks that don't hold this request back. */
  readonly ownLocks?: KeyLocks | undefined;
  /** What the node's extension tells its own commit checks about this request. */
  readonly origin?: object | undefined;
}

/** The keys that one transaction has locked against other writers. */
export interface KeyLocks {
  isLocked(key: string): boolean;
}

export interface SharingRequest {
  readonly request: AliasedRequest;
  /** The response for the request's idempotency record, if it gets one. */
  readonly outcome: string | undefined;
}

/** A write of new, evictable keys, which may be acknowledged before its sync (see fills/README.md). */
export interface Fill {
  readonly keys: readonly string[];
  /** The caller must also check that no other write of `keys` is in flight. */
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
  /** Replaces the default rule, which skips deletes of missing keys. */
  readonly guard?: Guard;
}

/**
 * Returns false to skip a put or a delete, just before it would be logged.
 * @param unsyncedWriteOf returns a key's last write in the group, which a read would miss.
 */
export type Guard = (
  operation: DataOperation,
  unsyncedWriteOf: (key: string) => DataOperation | undefined,
) => boolean;

export interface ConditionalOperation {
  readonly operation: RequestedOperation;
  /** It sees the key as it was before the request. */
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
   * The response waits until the log is durable up to this LSN. That holds even if nothing was written,
   * because a condition may have failed on a write that a crash could still undo.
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

/** The write is valid, but not synced. It has no position yet, and a crash could lose it. */
interface Accepted {
  readonly outcome: 'accepted';
  readonly isWritten: readonly boolean[];
  readonly counts?: Counts;
}

/** Each counter's new value, by the index of its increment. */
export type Counts = ReadonlyMap<number, string>;
