/** The operations in the log. The log does not record who sent a write, or when it was acknowledged. */
import type { EpochRef, LogPoint } from './epoch-history.ts';
import type { Value } from './value.ts';

export interface PutOperation {
  readonly kind: 'put';
  readonly key: string;
  readonly value: Value;
  /** The key's deadline, in ms since 1970 of cluster time. Without one, the key never expires. */
  readonly expiresAtMs?: number;
  /** 32 hex digits, which clients can't set. Only `KEPT_MARKS` and change ids (change-id.ts) have a meaning. */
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
  /** It is `NO_REQUEST` if the key has expired or was evicted. It may also be a change id. */
  readonly requestId?: string;
}

/** A delete with this request id means that the key has expired. */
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

/** An idempotency record. It is in the same batch as the request's writes, or alone if there are none. */
export interface IdempotencyOperation {
  readonly kind: 'answer';
  /** 32 hex digits derived from the idempotency key. */
  readonly requestId: string;
  /** A hash of the request, as 16 hex digits. It detects another request with the same idempotency key. */
  readonly fingerprint: string;
  /** `idempotency-record.ts` describes the format. */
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
  /** The end of the previous epoch, just before this record. */
  readonly parentEnd: LogPoint;
  /** How many operations the operator allowed a forced promotion to lose. Null means an unknown number. */
  readonly acceptedLoss: number | null;
}

/** The last record of an epoch that ends with a switchover. The old primary accepts no write after it. */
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

/** Operations that were committed together, as one frame. Every node applies all of them or none. */
export interface Batch {
  readonly firstLsn: number;
  readonly lastLsn: number;
  readonly epochNumber: number;
  /** The cluster time at which the primary closed the batch, in ms since 1970. */
  readonly wallMs: number;
  /** The log's chain at the end of this batch. */
  readonly chain: number;
  /** The operations as operation-codec.ts encodes them. */
  readonly payload: Buffer;
}
