/**
 * Collects the parts of transactions that are too large for one request, until their commit. The parts stay
 * in memory, so an abort leaves nothing on disk. See README.md in this folder.
 */
import { ShiplogError, expectedError } from '../../../base/errors.ts';
import { LIMITS, MIB } from '../../../base/limits.ts';
import type { Metrics } from '../../../env/observe/metrics.ts';
import { type Clock, type Timer, nextTurn } from '../../../env/time/clock.ts';
import { isPageKey } from '../../../protocol/pages.ts';
import {
  STAGING_IDLE_MS,
  STAGING_MS_MAX,
  type StagingAnswer,
  type StagingStep,
  type WritingStep,
} from '../../protocol/staging-document.ts';
import type { Engine } from '../../../storage/engine.ts';
import type { ConditionalOperation, KeyLocks } from '../../../write/commit-request.ts';
import type { LockTable } from '../../../write/locks/lock-table.ts';
import type { CommitCheck } from '../../../write/commit-checks.ts';
import type { PendingWrite } from '../../../write/pending-write.ts';
import { type BulkDeletes, unwritten } from '../../../write/queue-entry.ts';
import { originOf } from '../write-origin.ts';
import { type KeyVersion, StagedTransaction } from './staged-transaction.ts';

export interface StagingOptions {
  readonly clock: Clock;
  readonly metrics: Pick<Metrics, 'stagedCommits'>;
  readonly engine: Pick<Engine, 'table' | 'prefetchFromDisk'>;
  readonly diskReserve: Pick<Engine['diskReserve'], 'hasRoomToDelete'>;
  readonly epochId: () => string;
  readonly locks: Pick<LockTable, 'addLocks' | 'removeLocks' | 'addBarrier'>;
}

interface OpenTransaction {
  readonly transaction: StagedTransaction;
  /** The locks bind only this primary, so they are void in a later epoch. */
  readonly epochId: string;
  readonly startMs: number;
  timeout?: Timer;
}

/** For all open transactions together. It fits the largest script that a gateway allows. */
const BYTES_MAX = 384 * MIB;
const TRANSACTIONS_MAX = 64;

export class StagingArea implements CommitCheck {
  readonly #options: StagingOptions;
  /** The open transactions by their ids, oldest first. */
  readonly #open = new Map<string, OpenTransaction>();

  constructor(options: StagingOptions) {
    this.#options = options;
  }

  /** @throws ShiplogError `bad-request` or `batch-too-large`. */
  async execute(step: StagingStep, operations: readonly ConditionalOperation[]): Promise<StagingAnswer> {
    if (step.step === 'stage') return this.#stage(step, operations);
    if (step.step === 'renew') this.#renew(step.id);
    else this.#end(step.id);
    return {};
  }

  /** Renews a transaction, and returns its locks for one of its writes. */
  locksOf(id: string): KeyLocks | undefined {
    this.#renew(id);
    return this.#open.get(id)?.transaction;
  }

  /**
   * Adds the staged deletes to a transaction's commit, or fails it if the transaction was aborted.
   * @throws ShiplogError `batch-too-large`.
   */
  revise(write: PendingWrite): void {
    const { step } = originOf(write);
    const { decision, group } = write;
    if (step?.step !== 'commit' || decision.outcome.outcome !== 'written') return;
    const bulkDeletes = this.#deletesOf(step, decision.payload.length);
    write.decision = bulkDeletes
      ? { ...decision, bulkDeletes }
      : unwritten({ outcome: 'precondition-failed', index: 0, currentLsn: null, endLsn: group.afterLsn });
  }

  noteCommitted(id: string): void {
    if (this.#open.has(id)) this.#options.metrics.stagedCommits.increment();
    this.#end(id);
  }

  endAll(): void {
    for (const id of this.#open.keys()) this.#end(id);
  }

  async #stage(
    step: Extract<StagingStep, { step: 'stage' }>,
    operations: readonly ConditionalOperation[],
  ): Promise<StagingAnswer> {
    const { locks, epochId } = this.#options;
    operations.forEach(checkStageable);
    if (this.#open.get(step.id)?.epochId !== epochId()) this.#end(step.id);
    const keys = operations.map(({ operation }) => operation.key);
    const transaction = this.#open.get(step.id)?.transaction ?? this.#begin(step.id);
    this.#renew(step.id);
    if (transaction === undefined || !this.#tryLock(transaction, keys)) return { isBlocked: true };

    // Writes from before the lock may still change the keys, and gateways may still cache them.
    const deletedKeys = keys.filter((_, index) => operations[index]!.operation.kind === 'delete');
    const barrier = locks.addBarrier(deletedKeys, transaction);
    await barrier.ready;
    barrier.end();

    const versions = await this.#versionsOf(keys);
    this.#renew(step.id);
    return { changed: transaction.addPart(step, operations, versions) };
  }

  #begin(id: string): StagedTransaction | undefined {
    if (this.#open.size >= TRANSACTIONS_MAX) return undefined;
    const { clock, epochId, locks } = this.#options;
    const transaction = new StagedTransaction();
    this.#open.set(id, { transaction, epochId: epochId(), startMs: clock.monotonicMs() });
    locks.addLocks(transaction);
    return transaction;
  }

  #end(id: string): void {
    const open = this.#open.get(id);
    if (open === undefined) return;
    this.#open.delete(id);
    open.timeout?.cancel();
    this.#options.locks.removeLocks(open.transaction);
  }

  #renew(id: string): void {
    const { clock } = this.#options;
    const open = this.#open.get(id);
    if (open === undefined || clock.monotonicMs() - open.startMs > STAGING_MS_MAX) return;
    open.timeout?.cancel();
    open.timeout = clock.setTimer(STAGING_IDLE_MS, () => this.#end(id));
  }

  /**
   * Prevents deadlocks by the wound-wait scheme: a transaction waits for older ones, and aborts the younger
   * ones that are in its way. The rule applies whether they compete for keys or for memory.
   * @returns false if the transaction has to wait.
   */
  #tryLock(own: StagedTransaction, keys: readonly string[]): boolean {
    if (own.bytes > BYTES_MAX) {
      throw new ShiplogError('batch-too-large', `the transaction's keys take more than ${BYTES_MAX} bytes`);
    }
    let bytes = own.bytes;
    let isOlder = true;
    for (const [id, { transaction: other }] of this.#open) {
      if (other === own) {
        isOlder = false;
        continue;
      }
      const isInTheWay = bytes + other.bytes > BYTES_MAX || keys.some((key) => other.isLocked(key));
      if (!isInTheWay) bytes += other.bytes;
      else if (isOlder) return false;
      else this.#end(id);
    }
    own.lock(keys);
    return true;
  }

  /**
   * Returns each key's LSN and size. It bypasses the row cache, which a large transaction would flush, and
   * yields to the event loop when it has read many bytes.
   */
  async #versionsOf(keys: readonly string[]): Promise<(KeyVersion | undefined)[]> {
    const { engine, clock } = this.#options;
    await engine.prefetchFromDisk(keys);
    const nowMs = engine.table.nowMs();
    const versions: (KeyVersion | undefined)[] = [];
    let sliceBytes = 0;
    for (const key of keys) {
      const row = engine.table.storedRow(key);
      const bytes = row === undefined ? 0 : Buffer.byteLength(key) + Buffer.byteLength(row.value);
      const exists = row !== undefined && (row.expiresAtMs ?? Infinity) > nowMs;
      versions.push(exists ? { lsn: row.lsn, bytes } : undefined);
      sliceBytes += bytes;
      if (sliceBytes < LIMITS.readBytesMax) continue;
      sliceBytes = 0;
      await nextTurn(clock);
    }
    return versions;
  }

  #deletesOf(
    { id, attempt, partCount }: Extract<WritingStep, { step: 'commit' }>,
    ownBytes: number,
  ): BulkDeletes | undefined {
    const { epochId, diskReserve } = this.#options;
    const open = this.#open.get(id);
    if (open?.epochId !== epochId() || !open.transaction.isComplete(attempt, partCount)) {
      return undefined;
    }
    const deletes = open.transaction.deletes();
    const fitsFrame =
      ownBytes + deletes.bytes <= LIMITS.batchBytesMax &&
      LIMITS.batchOperationsMax + deletes.operationCount < LIMITS.frameOperationsMax;
    if (!fitsFrame) throw tooManyDeletes(`its writes take more than ${LIMITS.batchBytesMax} bytes`);
    if (!diskReserve.hasRoomToDelete(deletes)) {
      throw tooManyDeletes("the primary's disk is too full to delete all its keys at once");
    }
    return deletes;
  }
}

/** Staged deletes skip the page check, so they may not name a page. */
function checkStageable({ operation: { kind, key } }: ConditionalOperation): void {
  if ((kind === 'check' || kind === 'delete') && !isPageKey(key)) return;
  throw new ShiplogError(
    'bad-request',
    'a transaction can stage only checks and deletes, and none of a page',
  );
}

function tooManyDeletes(reason: string): ShiplogError {
  return expectedError('batch-too-large', `the transaction can't be atomic: ${reason}`, {
    extra: { notAtomicBecause: reason },
  });
}
