/** The kinds of write that `GroupCommit.execute` takes, and their outcomes. */
import type { EpochHistory } from '../protocol/epoch-history.ts';
import type { CountRefusal } from '../protocol/increment.ts';
import type { ByteRange, EncodedPuts } from '../protocol/operation-codec.ts';
import type { AliasedRequest, RequestedOperation } from '../protocol/requested-operation.ts';

export type CommitRequest = PlainSetCommit | SingleCommit | BatchCommit | PlainBatchCommit | DeletesCommit;

/**
 * A put without a condition or an idempotency key.
 *
 * Most writes are of this kind, so it avoids allocating strings, closures and promises. The key and the value
 * are passed as UTF-8 bytes. The caller may reuse those bytes as soon as `GroupCommit.execute` returns.
 */
export interface PlainSetCommit {
  readonly kind: 'plain-set';
  readonly key: ByteRange;
  readonly value: ByteRange;
  /** How long the key lives before it expires. If undefined, the key never expires. */
  readonly ttlMs: number | undefined;
  readonly listener: SyncListener;
}

export interface SyncListener {
  /**
   * Reports that the write is synced on this node and visible to reads.
   * @param history the epoch history, in which the listener can look up the epoch of `lsn`.
   */
  onSynced(lsn: number, history: EpochHistory): void;
  /** Reports one of the errors that `GroupCommit.execute` lists. */
  onFailed(error: unknown): void;
}

/** Receives the result of a write. The callbacks must not throw, and must return quickly. */
export interface ResultCallbacks<Result> {
  readonly onResult: (result: Result) => void;
  readonly onFailed: (error: unknown) => void;
}

export interface CommitOptions {
  /**
   * Whether the result is reported only after the sync.
   *
   * If false, `accepted` is reported as soon as the write has passed all checks. After the sync, `onResult`
   * or `onFailed` is still called. The receiver must ignore that second call, as a settled promise does.
   */
  readonly awaitsSync: boolean;
  /** Identifies a request with an idempotency key. A retry gets the outcome of the first attempt. */
  readonly request?: AliasedRequest | undefined;
}

/** Writes one key. The operation may share a log frame with the writes of other clients. */
export interface SingleCommit extends BatchedOperation, CommitOptions, ResultCallbacks<CommitOutcome> {
  readonly kind: 'single';
}

/**
 * Writes all operations in one log frame, with consecutive LSNs, if all their conditions hold. A key may
 * occur more than once. A delete of a missing key is left out of the frame.
 */
export interface BatchCommit extends CommitOptions, ResultCallbacks<BatchOutcome> {
  readonly kind: 'batch';
  readonly operations: readonly BatchedOperation[];
}

/** Writes a batch that has only unconditional puts, which the caller has encoded already. */
export interface PlainBatchCommit extends CommitOptions, ResultCallbacks<BatchOutcome> {
  readonly kind: 'plain-batch';
  readonly puts: EncodedPuts;
}

/** Deletes a list of keys that the caller found in the table: expired keys, or the keys of a range delete. */
export interface DeletesCommit extends ResultCallbacks<Deletion> {
  readonly kind: 'deletes';
  readonly keys: readonly string[];
  /**
   * Returns whether a key should still be deleted. The queue asks right before it logs the delete, because
   * the key may have been written since the caller found it.
   */
  readonly shouldDelete: (key: string) => boolean;
  /** Why the keys are deleted. The log records this, and the change feed shows it. */
  readonly cause: 'request' | 'expired';
}

/**
 * Returns whether an operation may go ahead. `currentLsn` is the LSN of the key's last write, or null if the
 * key does not exist.
 */
export type CommitCondition = (currentLsn: number | null) => boolean;

export interface BatchedOperation {
  readonly operation: RequestedOperation;
  /**
   * The operation is written only if this holds. In a batch, a condition does not see the effects of the
   * batch's earlier operations.
   */
  readonly condition?: CommitCondition | undefined;
}

/**
 * The outcome of writing one key.
 * - `count` is the key's new value, if the write was an increment.
 * - `isReplayed` is set if the request was a retry, and this is the stored outcome of the first attempt.
 */
export type CommitOutcome =
  | { readonly outcome: 'written'; readonly lsn: number; readonly count?: string; readonly isReplayed?: true }
  /** The write has passed all checks, but is not synced: it has no LSN yet, and may still be lost. */
  | { readonly outcome: 'accepted'; readonly count?: string }
  | NotWritten;

/**
 * Explains why nothing was written. `restsOnLsn` is the log position at which this outcome is true: later
 * writes played no part in it.
 */
export type NotWritten =
  | { readonly outcome: 'absent'; readonly restsOnLsn: number; readonly isReplayed?: true }
  | {
      readonly outcome: 'precondition-failed';
      readonly currentLsn: number | null;
      readonly restsOnLsn: number;
      readonly isReplayed?: true;
    }
  | { readonly outcome: 'not-counted'; readonly refusal: CountRefusal; readonly restsOnLsn: number };

export type BatchOutcome =
  /**
   * The batch was written.
   * - `lsns` has the LSN of each operation. An entry is null if the operation deleted a missing key.
   * - `endLsn` is the log position at which this outcome is true.
   */
  | {
      readonly outcome: 'written';
      readonly lsns: readonly (number | null)[];
      readonly endLsn: number;
      readonly counts?: Counts;
      readonly isReplayed?: true;
    }
  /** The batch has passed all checks, but is not synced: it has no LSNs yet, and may still be lost. */
  | { readonly outcome: 'accepted'; readonly isWritten: readonly boolean[]; readonly counts?: Counts }
  /** Nothing was written, because the condition of the operation at `index` does not hold. */
  | {
      readonly outcome: 'precondition-failed';
      readonly index: number;
      readonly currentLsn: number | null;
      readonly restsOnLsn: number;
      readonly isReplayed?: true;
    }
  /** Nothing was written, because the increment at `index` was refused. */
  | {
      readonly outcome: 'not-counted';
      readonly index: number;
      readonly refusal: CountRefusal;
      readonly restsOnLsn: number;
    };

/** Maps the index of each increment in a batch to the new value of its key. */
export type Counts = ReadonlyMap<number, string>;

export interface Deletion {
  readonly deletedCount: number;
  /** This is the LSN of the last delete, or null if nothing was deleted. */
  readonly endLsn: number | null;
}
