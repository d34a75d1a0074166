/** The writes that a client can request, and their results. */
import type { AckLevel, ReachedAck } from '../protocol/ack-level.ts';
import type { IdempotentRequest } from '../protocol/idempotency-record.ts';
import type { EncodedPuts } from '../protocol/operation-codec.ts';
import type { Position } from '../protocol/position.ts';
import type { RequestedOperation } from '../protocol/requested-operation.ts';
import type { Commit, PlainSetCommit, ResultCallbacks, SyncListener } from '../write/commit-request.ts';
import type { ReservationDocument, ReservationRequest } from '../protocol/reservation-document.ts';

export type WriteRequest = PlainSet | SingleWrite | Batch;

/**
 * A write of one value, without a condition. This common case has its own type for
 * speed: the object goes into the commit queue as it is, without being converted.
 */
export interface PlainSet extends PlainSetCommit, UnderQuota {
  readonly durability: WriteDurability;
  readonly listener: PlainSetListener;
}

/**
 * Receives the result of a `PlainSet`. Exactly one of its methods is called, once. That method must not
 * throw, and must return quickly.
 */
export interface PlainSetListener extends SyncListener {
  /**
   * Called when the write succeeds, unless its ack level is `local` (synced on the primary only). Such a
   * write is reported through `onSynced` instead.
   */
  onResult(result: WriteResult): void;
}

/** Writes one key with any operation, optionally with a condition. */
export interface SingleWrite extends BatchWrite, WriteOptions, ResultCallbacks<WriteResult> {
  readonly kind: 'single';
}

/**
 * An atomic batch: either all operations are written, in order, or none is. The operations share one log
 * frame, and become visible together on every node. Deleting a missing key does not fail the batch.
 */
export interface Batch extends WriteOptions, ResultCallbacks<BatchResult> {
  readonly kind: 'batch';
  /**
   * The operations of the batch. If all are unconditional puts, they may be given as bytes that are already
   * encoded for the log.
   */
  readonly writes: readonly BatchWrite[] | EncodedPuts;
  /**
   * If true, the batch is acknowledged only after it is synced to disk. This setting overrides `ack=memory`,
   * both in the request and as the node's default.
   */
  readonly awaitsSync?: boolean | undefined;
  /**
   * If present, the batch waits until it can reserve its keys. After a failed condition, they stay reserved
   * for a retry.
   */
  readonly keyReservation?: ReservationRequest | undefined;
  readonly hooks?: BatchHooks | undefined;
  /** Tells whether the client has disconnected, in which case no keys stay reserved for it. */
  readonly caller?: { readonly isGone: boolean } | undefined;
}

/** Lets the node's extension take part in a batch. */
export interface BatchHooks {
  /** True if a commit check adds writes. The batch then waits for replicas even if it has none of its own. */
  readonly addsWrites: boolean;
  readonly allowsFill: boolean;
  /** Called just before the batch is queued. */
  commitFields(): Pick<Commit, 'origin' | 'ownLocks'>;
  /** Called when the batch is synced on this node. */
  onWritten(endLsn: number): void;
}

export interface UnderQuota {
  /** The name of the client's token, if that token has a quota. */
  readonly quotaName?: string | undefined;
}

interface WriteOptions extends UnderQuota {
  readonly durability: WriteDurability;
  /**
   * Present if the request has an idempotency key. Such a request is executed only once, and a retry gets the
   * same result.
   */
  readonly request?: IdempotentRequest | undefined;
}

export interface BatchWrite {
  readonly operation: RequestedOperation;
  /**
   * The condition for this operation. The condition is checked against the data as it was before the batch.
   */
  readonly condition: WriteCondition;
}

/** A condition on the position of the key's last write. `*` matches any key that exists. */
export interface WriteCondition {
  /**
   * Allows the write only if the key was last written at one of these log positions. With `*`, allows it if
   * the key exists.
   */
  readonly ifMatch?: '*' | readonly Position[];
  /**
   * Refuses the write if the key was last written at one of these positions. With `*`, refuses it if the key
   * exists.
   */
  readonly ifNoneMatch?: '*' | readonly Position[];
  /** Allows the write only if the key is missing, and has certainly not been written after this position. */
  readonly ifAbsentSince?: Position;
}

/** Says how durable a write has to be before the client gets its response. */
export interface WriteDurability {
  /**
   * The ack level that the client asked for. Default: the node's `ackDefault`. A level below the node's
   * `ackMinimum` is raised to that minimum.
   */
  readonly ack?: AckLevel;
  /** Replicas have this long to confirm the write. The time starts when this node has synced the write. */
  readonly timeoutMs?: number;
  /** If present, the write is answered before its sync if it is a fill: see write/fills/README.md. */
  readonly mayFill?: true;
}

/**
 * The result of writing one key.
 * - `count` is the new value after an increment.
 * - `isReplayed` marks the stored result of an earlier request with the same idempotency key.
 */
export type WriteResult =
  /** The write succeeded. `position` is null at `ack=memory`, because the write has not been logged yet. */
  | {
      readonly outcome: 'written';
      readonly position: Position | null;
      readonly ack: ReachedAck;
      readonly count?: string;
      readonly isReplayed?: true;
    }
  /** Nothing was written, because the key to delete or touch does not exist. */
  | ({ readonly outcome: 'absent' } & Refused)
  /**
   * The condition did not hold. `current` is the log position of the key's last write, or null if the key
   * does not exist.
   */
  | ({ readonly outcome: 'precondition-failed'; readonly current: Position | null } & Refused);

export type BatchResult =
  /**
   * The batch succeeded. `position` is:
   * - normally, the position of the batch's last operation;
   * - if the batch changed nothing, the log position at which it was evaluated;
   * - at `ack=memory`, null.
   */
  | {
      readonly outcome: 'written';
      readonly position: Position | null;
      readonly ack: ReachedAck;
      readonly results: readonly BatchWriteOutcome[];
      readonly isReplayed?: true;
    }
  /** Nothing was written, because the condition of the operation at `index` does not hold. */
  | ({
      readonly outcome: 'precondition-failed';
      readonly index: number;
      readonly current: Position | null;
      readonly keyReservation?: ReservationDocument;
    } & Refused);

export type BatchWriteOutcome =
  /**
   * The operation was written. `count` is the new value after an increment. `position` is null at
   * `ack=memory`, because the write has not been logged yet.
   */
  | { readonly outcome: 'written'; readonly position: Position | null; readonly count?: string }
  /** The key to delete or touch does not exist. */
  | { readonly outcome: 'absent' };

/**
 * Details of a refused write, such as one whose condition failed.
 *
 * A refusal depends on earlier writes, such as the one that created the key, so it is reported only after
 * those are acknowledged. The key may change again meanwhile, so the refusal can be out of date on arrival.
 */
export interface Refused {
  /**
   * The log position of the data on which the refusal was based. Present only if reads can already see newer
   * writes when the client is answered.
   */
  readonly decidedAt?: Position;
  readonly isReplayed?: true;
}

/** The progress of a range delete. */
export interface KeyRemoval {
  /** This many keys have been deleted so far. */
  readonly deleted: number;
  /** The log position of the newest delete so far, or null if no key has been deleted. */
  readonly position: Position | null;
}

/** Executes a batch with `WriteService.execute`, and returns the result as a promise. */
export function executeBatch(
  writes: { execute(write: WriteRequest): void },
  batch: Batch['writes'],
  durability: WriteDurability = {},
  options: Pick<Batch, 'awaitsSync' | 'request' | 'quotaName' | 'keyReservation' | 'caller'> = {},
): Promise<BatchResult> {
  return new Promise((onResult, onFailed) =>
    writes.execute({ kind: 'batch', writes: batch, durability, ...options, onResult, onFailed }),
  );
}
