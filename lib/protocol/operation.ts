/** The operations in the log. The log does not record who sent a write, or when it was acknowledged. */
import type { EpochRef, LogPoint } from './epoch-history.ts';
import type { Value } from './value.ts';

export interface PutOperation {
  readonly kind: 'put';
  readonly key: string;
  readonly value: Value;
  /** The key's deadline in wall-clock ms since 1970; undefined = it never expires. */
  readonly expiresAtMs?: number;
  /** 32 hex digits, which clients can't set. Only those of `KEPT_MARKS` have a meaning. */
  readonly requestId?: string;
}

/** A put without its value, which is the one that the key had before the frame. See renewal.ts. */
export interface RenewOperation extends Pick<PutOperation, 'key' | 'expiresAtMs'> {
  readonly kind: 'renew';
  readonly valueBytes: number;
  /** The first 32 hex digits of the value's SHA-256. */
  readonly valueHash: string;
}

export interface DeleteOperation {
  readonly kind: 'delete';
  readonly key: string;
  /** If this id is all zeros (`NO_REQUEST`), no client has deleted the key: it expired or was evicted. */
  readonly requestId?: string;
}

/**
 * A special request id of all zeros. A delete with this id means that the key has expired.
 * Older releases see an ordinary delete.
 */
export const NO_REQUEST = '0'.repeat(32);

/** The part of a row that a put has left as it was. */
export type KeptPart = 'value' | 'deadline';

/** The request ids by which a put may tell watchers what it has kept. They change nothing else. */
export const KEPT_MARKS: Readonly<Record<KeptPart, string>> = {
  value: '1'.padStart(32, '0'),
  deadline: '2'.padStart(32, '0'),
};

/** Returns true for the delete with which the primary removes an expired key. */
export function isExpiry(operation: DataOperation): boolean {
  return operation.kind === 'delete' && operation.requestId === NO_REQUEST;
}

/**
 * A log record that stores the outcome of a request with an idempotency key, for answering retries.
 * It is committed in the same batch as the request's writes. If the request wrote nothing, it stands alone.
 */
export interface IdempotencyOperation {
  readonly kind: 'answer';
  /** The request's id: 32 hex digits derived from its idempotency key. */
  readonly requestId: string;
  /**
   * A hash of the request, as 16 hex digits. It is used to detect that a different request has reused the
   * idempotency key.
   */
  readonly fingerprint: string;
  /** The request's outcome, in the format that `idempotency-record.ts` describes. */
  readonly outcome: string;
}

export type EpochBeginKind = 'first' | 'switchover' | 'failover' | 'forced';

/** The first log record of an epoch. It is never batched with other operations. */
export interface EpochBeginOperation {
  readonly kind: 'epoch-begin';
  readonly begin: EpochBeginKind;
  readonly epoch: EpochRef;
  /** The previous epoch, or null if this is the cluster's first epoch. */
  readonly parent: EpochRef | null;
  /** The end of the previous epoch, which is the point in the log just before this log record. */
  readonly parentEnd: LogPoint;
  /** How many operations the operator allowed a forced promotion to lose. Null means an unknown number. */
  readonly acceptedLoss: number | null;
}

/**
 * The last log record of an epoch whose primary handed its role to another node. The old primary accepts no
 * write after this record.
 */
export interface EpochEndOperation {
  readonly kind: 'epoch-end';
  /** The id of the node that takes over as primary, as 32 hex digits. */
  readonly targetNodeId: string;
  readonly nextEpoch: EpochRef;
}

/** The operations that change rows. */
export type DataOperation = PutOperation | DeleteOperation;
export type ControlOperation = EpochBeginOperation | EpochEndOperation;
export type Operation = DataOperation | RenewOperation | IdempotencyOperation | ControlOperation;

/**
 * Operations that were committed together. Every node applies all of them or none.
 * The log stores a batch as one frame.
 */
export interface Batch {
  readonly firstLsn: number;
  readonly lastLsn: number;
  readonly epochNumber: number;
  /** Wall clock of the primary when the batch was closed, in ms. */
  readonly wallMs: number;
  /** The log's chain (rolling checksum) at the end of this batch. */
  readonly chain: number;
  /** The batch's operations in their binary log encoding (see operation-codec.ts). */
  readonly payload: Buffer;
}
