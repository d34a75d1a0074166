/**
 * What waits in the queue of group commit, and the frames that become of it: encoded once, with whoever is to
 * hear how it went.
 */
import { KIB, LIMITS } from '../base/limits.ts';
import { type AnswerOutcome, type IdempotentRequest, answerOf } from '../protocol/idempotency-record.ts';
import {
  type DataOperation,
  type DeleteOperation,
  NO_REQUEST,
  type Operation,
  type PutOperation,
} from '../protocol/operation.ts';
import { type ByteRange, encodeOperations, encodedSize, encodePut } from '../protocol/operation-codec.ts';
import type { SpareMemory } from '../base/spare-memory.ts';
import { type RequestedOperation, isDerived, standInFor } from '../protocol/requested-operation.ts';
import { type DecidedOperations, writtenOutcome } from './batch-decision.ts';
import type {
  BatchOutcome,
  BatchedOperation,
  CommitCondition,
  CommitOutcome,
  DeletesCommit,
  Deletion,
  PlainBatchCommit,
  SingleCommit,
  SyncListener,
} from './commit-request.ts';
import type { Committer } from '../storage/committer.ts';

/** Operations that are to happen in their place in the queue, encoded. */
export interface Encoded {
  readonly payload: Buffer;
  readonly operationCount: number;
}

/** Some of the writes that share a frame. */
export interface SharedWrites extends Encoded {
  /** @param firstLsn of its operations, which are durable. */
  onWritten(firstLsn: number): void;
  reject(error: unknown): void;
}

export class QueuedWrite implements SharedWrites {
  readonly kind = 'write';
  readonly operationCount: number;
  /** Bytes that count against the bound of the queue: of the payload, or an estimate of it. */
  readonly queuedBytes: number;
  /** The payload of a derived operation is empty until `become`. */
  payload: Buffer;
  readonly operation: RequestedOperation;
  readonly condition: CommitCondition | undefined;
  readonly awaitsSync: boolean;
  readonly request: IdempotentRequest | undefined;
  readonly resolve: (outcome: CommitOutcome) => void;
  readonly reject: (error: unknown) => void;
  #count: string | undefined;

  constructor(write: SingleCommit) {
    this.operation = write.operation;
    if (isDerived(write.operation)) {
      this.payload = NOT_ENCODED;
      this.queuedBytes = standInsFor([write], write.request).reduce(
        (bytes, operation) => bytes + encodedSize(operation),
        0,
      );
    } else {
      this.payload = encodeWanted([write], write.request);
      this.queuedBytes = this.payload.length;
    }
    this.operationCount = write.request === undefined ? 1 : 2;
    this.request = write.request;
    this.condition = write.condition;
    this.awaitsSync = write.awaitsSync;
    this.resolve = write.onResult;
    this.reject = write.onFailed;
  }

  /** What the log gets of an operation that had to be worked out. */
  become(put: PutOperation): void {
    if (this.operation.kind === 'increment') this.#count = put.value;
    this.payload = encodeOperations(withAnswer([put], this.request, countOf(this.#count)));
  }

  onTaken(): void {
    this.resolve({ outcome: 'accepted', ...countOf(this.#count) });
  }

  onWritten(lsn: number): void {
    this.resolve(
      this.#count === undefined
        ? { outcome: 'written', lsn }
        : { outcome: 'written', lsn, count: this.#count },
    );
  }
}

const NOT_ENCODED = Buffer.alloc(0);

function countOf(count: string | undefined): { readonly count?: string } {
  return count === undefined ? {} : { count };
}

/** As long as the operations wait, what is to be worked out takes as much room as what can become of it. */
export function encodeWanted(
  wanted: readonly Pick<BatchedOperation, 'operation'>[],
  request: IdempotentRequest | undefined,
): Buffer {
  return encodeOperations(standInsFor(wanted, request));
}

function standInsFor(
  wanted: readonly Pick<BatchedOperation, 'operation'>[],
  request: IdempotentRequest | undefined,
): readonly Operation[] {
  return withAnswer(
    wanted.map(({ operation }) => standInFor(operation)),
    request,
    {},
  );
}

/** What the log gets of a request: one that may come again leaves its answer behind what it has written. */
function withAnswer(
  operations: readonly DataOperation[],
  request: IdempotentRequest | undefined,
  outcome: AnswerOutcome,
): readonly Operation[] {
  return request === undefined ? operations : [...operations, answerOf(request, outcome)];
}

/** Of a request that has written nothing, its answer alone, among the writes of others. */
export class LoneAnswer implements SharedWrites {
  readonly operationCount = 1;
  readonly payload: Buffer;
  readonly onWritten: (lsn: number) => void;
  readonly reject: (error: unknown) => void;

  constructor(
    request: IdempotentRequest,
    outcome: AnswerOutcome,
    { onWritten, reject }: Pick<SharedWrites, 'onWritten' | 'reject'>,
  ) {
    this.payload = encodeOperations([answerOf(request, outcome)]);
    this.onWritten = onWritten;
    this.reject = reject;
  }
}

/**
 * Puts without conditions, of several clients, that came one after another: there may be a hundred thousand a
 * second.
 */
export class QueuedPuts implements SharedWrites {
  readonly kind = 'puts';
  readonly #committer: Committer;
  readonly #listeners: SyncListener[] = [];
  readonly #spare: SpareMemory;
  #bytes: Buffer;
  #length = 0;

  constructor(committer: Committer, spare: SpareMemory) {
    this.#committer = committer;
    this.#spare = spare;
    this.#bytes = spare.take(PUTS_BYTES_AT_FIRST);
  }

  get payload(): Buffer {
    return this.#bytes.subarray(0, this.#length);
  }

  get operationCount(): number {
    return this.#listeners.length;
  }

  hasRoomFor(bytes: number): boolean {
    return this.#listeners.length < LIMITS.batchOperationsMax && this.#length + bytes <= LIMITS.batchBytesMax;
  }

  add(
    key: ByteRange,
    value: ByteRange,
    expiresAtMs: number | undefined,
    bytes: number,
    listener: SyncListener,
  ): void {
    if (this.#length + bytes > this.#bytes.length) {
      const larger = this.#spare.take(
        Math.max(this.#length + bytes, Math.min(4 * this.#bytes.length, LIMITS.batchBytesMax)),
      );
      this.#bytes.copy(larger, 0, 0, this.#length);
      this.#spare.give(this.#bytes);
      this.#bytes = larger;
    }
    this.#length = encodePut(key, value, expiresAtMs, this.#bytes, this.#length);
    this.#listeners.push(listener);
  }

  onWritten(firstLsn: number): void {
    // The log has a copy.
    this.#spare.give(this.#bytes);
    const { history } = this.#committer;
    let lsn = firstLsn;
    for (const listener of this.#listeners) {
      listener.onSynced(lsn, history);
      lsn += 1;
    }
  }

  reject(error: unknown): void {
    for (const listener of this.#listeners) listener.onFailed(error);
  }
}

const PUTS_BYTES_AT_FIRST = 4 * KIB;

/**
 * Keys that somebody has found in the table, to be deleted unless they have changed by the time it is their
 * turn.
 */
export class FoundKeys implements SharedWrites {
  readonly kind = 'found';
  /** Asked of each when its turn comes. */
  readonly isMeant: (key: string) => boolean;
  readonly reject: (error: unknown) => void;
  readonly #resolve: (deletion: Deletion) => void;
  deletes: readonly DeleteOperation[];
  payload: Buffer;

  constructor({ keys, shouldDelete, cause, onResult, onFailed }: DeletesCommit) {
    this.deletes = keys.map((key) =>
      cause === 'expired' ? { kind: 'delete', key, requestId: NO_REQUEST } : { kind: 'delete', key },
    );
    this.isMeant = shouldDelete;
    this.payload = encodeOperations(this.deletes);
    this.#resolve = onResult;
    this.reject = onFailed;
  }

  /** @returns whether any are left. */
  keepUnless(isWritten: (key: string) => boolean): boolean {
    const left = this.deletes.filter(({ key }) => !isWritten(key) && this.isMeant(key));
    if (left.length < this.deletes.length) this.payload = encodeOperations(left);
    this.deletes = left;
    return left.length > 0;
  }

  get operationCount(): number {
    return this.deletes.length;
  }

  onWritten(firstLsn: number): void {
    this.#resolve({ deletedCount: this.operationCount, endLsn: firstLsn + this.operationCount - 1 });
  }

  onNothingLeft(): void {
    this.#resolve({ deletedCount: 0, endLsn: null });
  }
}

export type QueueEntry = QueuedPuts | QueuedWrite | QueuedBatch | QueuedPutBatch | FoundKeys;

export interface QueuedBatch extends Encoded {
  readonly kind: 'batch';
  readonly request: IdempotentRequest | undefined;
  readonly operations: readonly BatchedOperation[];
  readonly awaitsSync: boolean;
  readonly resolve: (outcome: BatchOutcome) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * A batch of nothing but puts. Nothing of it has to be judged, so it waits as bytes: thousands of objects
 * that wait for a sync outlive the young generation, and cost more than all else.
 */
export class QueuedPutBatch implements Encoded {
  readonly kind = 'put-batch';
  readonly payload: Buffer;
  readonly operationCount: number;
  readonly request: IdempotentRequest | undefined;
  readonly resolve: (outcome: BatchOutcome) => void;
  readonly reject: (error: unknown) => void;
  readonly #awaitsSync: boolean;

  constructor({ puts, request, awaitsSync, onResult, onFailed }: PlainBatchCommit) {
    this.payload = puts.payload;
    this.operationCount = puts.operationCount;
    this.request = request;
    this.resolve = onResult;
    this.reject = onFailed;
    this.#awaitsSync = awaitsSync;
  }

  /** Its turn has come. */
  take(): Frame {
    const { payload, operationCount, request, reject } = this;
    if (!this.#awaitsSync) {
      this.resolve({ outcome: 'accepted', isWritten: Array.from({ length: operationCount }, () => true) });
    }
    const resolve = (firstLsn: number): void => {
      const lsns: number[] = [];
      for (let index = 0; index < operationCount; index += 1) lsns.push(firstLsn + index);
      this.resolve({ outcome: 'written', lsns, endLsn: lsns.at(-1)! });
    };
    if (request === undefined) return { operationCount, payloads: [payload], resolve, reject };
    return {
      operationCount: operationCount + 1,
      payloads: [payload, encodeOperations([answerOf(request, { written: '1'.repeat(operationCount) })])],
      resolve,
      reject,
    };
  }
}

/** A frame to be, and who is to hear of it. */
export interface Frame {
  readonly operationCount: number;
  readonly payloads: readonly Buffer[];
  /** @param firstLsn of its operations, which are durable. */
  resolve(firstLsn: number): void;
  reject(error: unknown): void;
}

/** Single writes of several clients. */
export class SharedFrame implements Frame {
  readonly payloads: Buffer[] = [];
  operationCount = 0;
  readonly #writes: SharedWrites[] = [];

  hasRoomFor({ operationCount }: Encoded): boolean {
    return this.operationCount + operationCount <= LIMITS.batchOperationsMax;
  }

  add(writes: SharedWrites): void {
    this.payloads.push(writes.payload);
    this.operationCount += writes.operationCount;
    this.#writes.push(writes);
  }

  resolve(firstLsn: number): void {
    let lsn = firstLsn;
    for (const writes of this.#writes) {
      writes.onWritten(lsn);
      lsn += writes.operationCount;
    }
  }

  reject(error: unknown): void {
    for (const writes of this.#writes) writes.reject(error);
  }
}

/** What is written of a batch. */
export class BatchFrame implements Frame, Encoded {
  readonly operationCount: number;
  readonly payload: Buffer;
  readonly #batch: QueuedBatch;
  readonly #decided: DecidedOperations;

  constructor(batch: QueuedBatch, decided: DecidedOperations) {
    const { request, payload } = batch;
    // Puts alone are written as they were queued, but for the answer behind them.
    const isAsQueued = decided.operations === batch.operations;
    const changed = isAsQueued
      ? []
      : decided.operations.map(({ operation }) => operation).filter((_, index) => decided.isWritten[index]);
    const rest = request === undefined ? changed : withAnswer(changed, request, writtenOutcome(decided));
    this.operationCount = (isAsQueued ? batch.operationCount : 0) + rest.length;
    if (!isAsQueued) {
      this.payload = encodeOperations(rest);
    } else {
      this.payload =
        request === undefined
          ? payload
          : Buffer.concat([payload.subarray(0, -encodedSize(answerOf(request, {}))), encodeOperations(rest)]);
    }
    this.#batch = batch;
    this.#decided = decided;
  }

  get payloads(): readonly Buffer[] {
    return [this.payload];
  }

  resolve(firstLsn: number): void {
    let lsn = firstLsn - 1;
    const { isWritten: written, counts } = this.#decided;
    const lsns = written.map((isWritten) => (isWritten ? (lsn += 1) : null));
    this.#batch.resolve({ outcome: 'written', lsns, endLsn: lsn, ...(counts !== undefined && { counts }) });
  }

  reject(error: unknown): void {
    this.#batch.reject(error);
  }
}
