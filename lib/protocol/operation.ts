/** The operations that the log records. It does not record who sent a write or when it was acknowledged. */
import type { EpochRef, LogPoint } from './epoch-history.ts';

export interface PutOperation {
  readonly kind: 'put';
  readonly key: string;
  readonly value: string;
  /** The key's deadline in wall-clock ms since 1970; undefined = it never expires. */
  readonly expiresAtMs?: number;
  /** 32 hex digits that make a retried write recognisable. Reserved: no interface sets it yet. */
  readonly requestId?: string;
}

export interface DeleteOperation {
  readonly kind: 'delete';
  readonly key: string;
  /** `NO_REQUEST` if the primary deleted the key because it expired. */
  readonly requestId?: string;
}

/**
 * The all-zero request id, which marks a delete as caused by expiry. Older releases treat such a delete as an
 * ordinary one.
 */
export const NO_REQUEST = '0'.repeat(32);

/**
 * An idempotency record in the log. It shares a frame with the request's writes, or stands alone if the
 * request wrote nothing.
 */
export interface IdempotencyOperation {
  readonly kind: 'answer';
  /** The request's id: 32 hex digits derived from its idempotency key. */
  readonly requestId: string;
  /** A hash of the request in 16 hex digits. It detects a different request that reuses the key. */
  readonly fingerprint: string;
  /** The request's outcome, in the format that `idempotency-record.ts` describes. */
  readonly outcome: string;
}

export type EpochBeginKind = 'first' | 'switchover' | 'failover' | 'forced';

/** Opens an epoch; always alone in its frame. */
export interface EpochBeginOperation {
  readonly kind: 'epoch-begin';
  readonly begin: EpochBeginKind;
  readonly epoch: EpochRef;
  /** The epoch that this one continues, or null for the first of a cluster. */
  readonly parent: EpochRef | null;
  /** Where the parent epoch ends: the LSN just before this record, and the log's rolling checksum there. */
  readonly parentEnd: LogPoint;
  /** How many operations the operator allowed a forced promotion to lose. Null means an unknown number. */
  readonly acceptedLoss: number | null;
}

/**
 * The last record of an epoch whose primary handed its role to another node. The old primary accepts no write
 * after this record.
 */
export interface EpochEndOperation {
  readonly kind: 'epoch-end';
  /** The id of the node that may open the next epoch, as 32 hex digits. */
  readonly targetNodeId: string;
  readonly nextEpoch: EpochRef;
}

/** The operations that change rows. */
export type DataOperation = PutOperation | DeleteOperation;
export type ControlOperation = EpochBeginOperation | EpochEndOperation;
export type Operation = DataOperation | IdempotencyOperation | ControlOperation;

/** Operations that were committed together: one frame in the log, atomic everywhere. */
export interface Batch {
  readonly firstLsn: number;
  readonly lastLsn: number;
  readonly epochNumber: number;
  /** Wall clock of the primary when the batch was closed, in ms. */
  readonly wallMs: number;
  /** The log's chain (rolling checksum) at the end of this batch. */
  readonly chain: number;
  /** The operations as operation-codec.ts writes them. */
  readonly payload: Buffer;
}
