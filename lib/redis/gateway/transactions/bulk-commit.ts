/**
 * Commits a Lua script that has used more keys than fit into one write request, for example to clear a cache.
 *
 * 1. The gateway uploads (*stages*) the names of the keys in several requests. The primary locks the keys.
 * 2. If a key has changed since the script read it, the gateway runs the script again. The keys stay locked,
 *    so other clients can't change them a second time.
 * 3. A final request commits all the script's writes atomically.
 *
 * This is impossible if a node's release is too old, or if the writes don't fit into one log frame. The
 * gateway then spreads the script's deletes over several commits, so the script is not atomic.
 */
import { isShiplogError } from '../../../base/errors.ts';
import type { CallOptions } from '../../../client/index.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import { type BulkKeys, keyPartsOf, keysIn } from '../../evaluator/run/key-parts.ts';
import { type Evaluation, changesLog } from '../../evaluator/run/evaluate.ts';
import { describeTransaction } from '../../evaluator/run/limit-warning.ts';
import { removeKeys } from '../store/bulk-removal.ts';
import type { Operation } from '../store/cluster.ts';
import { planCommit } from '../store/commit-plan.ts';
import type { FetchedRows } from '../store/database.ts';
import { RemoteTransaction } from '../store/remote-transaction.ts';
import type { GroupDependencies } from './group-dependencies.ts';
import type { GroupReservation } from './group-reservation.ts';
import { type PendingTransaction, isAwaited, sendFor } from './pending-transaction.ts';

export type BulkEvaluation = Evaluation & { readonly bulk: BulkKeys };

export interface BulkCommitOptions {
  readonly pending: PendingTransaction;
  readonly dependencies: GroupDependencies;
  readonly reservation: GroupReservation;
  readonly call: CallOptions;
  readonly noteProgress: () => void;
  /** Called with the keys that changed after the script had read them. Its next run must read them again. */
  readonly onChanged: (keys: readonly Bytes[]) => void;
}

/**
 * The options for each request of a script that is committed non-atomically, in several requests. The commit
 * should not stop halfway, so the timeout outlasts a failover, and a client's disconnect aborts nothing.
 */
const STEP_OPTIONS: CallOptions = { timeout: '30s' };

export class BulkCommit {
  readonly #options: BulkCommitOptions;
  #transaction: RemoteTransaction | undefined;

  constructor(options: BulkCommitOptions) {
    this.#options = options;
  }

  get holdsLocks(): boolean {
    return this.#transaction !== undefined;
  }

  /**
   * Commits the script's writes, unless a key has changed since the script read it. In that case the method
   * either returns false or throws `PreconditionFailed`. Both mean that the script has to run again.
   * @throws PreconditionFailed; other errors of the client library.
   */
  async commit(rows: FetchedRows, evaluation: BulkEvaluation): Promise<boolean> {
    const { cluster } = this.#options.dependencies;
    if (!(await cluster.allowsStaging())) return this.#commitWithoutLocks(rows, evaluation);
    if (changesLog(evaluation)) return this.#commitWithLocks(rows, evaluation);

    // The script wrote nothing, but it may have seen inconsistent data, because its keys were read in several
    // requests. So ask the primary to lock the keys and verify that none has changed. Locking counts as a
    // write. If this gateway can't write to the primary, accept the unverified result and log a warning.
    try {
      if (cluster.writes.isAvailable) return await this.#commitWithLocks(rows, evaluation);
    } catch (error) {
      if (!isShiplogError(error, 'scope-required') && !isShiplogError(error, 'read-only-replica')) {
        throw error;
      }
    }
    this.#warn("the gateway can't write to the primary, which would have to lock its keys");
    return true;
  }

  releaseLocks(): void {
    this.#transaction?.end();
    this.#transaction = undefined;
  }

  async #commitWithLocks(rows: FetchedRows, evaluation: BulkEvaluation): Promise<boolean> {
    const { pending, dependencies, call, onChanged } = this.#options;
    const { reads, writes, bulk } = evaluation;
    const transaction = (this.#transaction ??= await this.#begin());
    // Send the script's keys to the primary, which locks them and reports those that have changed since the
    // script read them. `bulk` holds the keys that don't fit into the final commit request, so their deletes
    // are sent now too. The writes of the other keys (`reads`) follow in that request, so omit them here.
    const batchParts = keyPartsOf(reads.keys(), rows.items, { reads, writes: new Map() });
    const changedKeys = await transaction.stage([...batchParts, ...bulk.parts]);
    onChanged(changedKeys);
    if (changedKeys.length > 0) return false;

    // A key can expire even while it is locked. Suppose that the script has read a counter as 5 and set it to
    // 6. If the counter has expired since, 6 is wrong. So the commit checks once more that each key that the
    // script both read and set is unchanged. A watched key may have come and gone before it was locked.
    const isChecked = (key: Bytes): boolean =>
      writes.get(key) !== undefined || rows.absences?.has(key) === true;
    const conditions = new Map(reads.entries().filter(([key]) => isChecked(key)));
    const lastBatch = await this.#prepareLastBatch(rows, { ...evaluation, reads: conditions });
    const terms = { role: pending.role, transaction: transaction.commitStep };
    call.signal?.throwIfAborted();
    try {
      await sendFor(changesLog(evaluation) ? [pending] : [], () =>
        dependencies.cluster.write(lastBatch, call, terms),
      );
    } catch (error) {
      const { cause } = error as Error;
      const reason = isShiplogError(cause) ? cause.extra['notAtomicBecause'] : undefined;
      if (typeof reason !== 'string') throw error;
      this.#warn(reason);
      const guarded = this.#lastBatchOf(rows, evaluation);
      await this.#writeInSteps(bulk, () =>
        dependencies.cluster.write(guarded, STEP_OPTIONS, { ...terms, transaction: transaction.writeStep }),
      );
    }
    return true;
  }

  /**
   * Opens a transaction that spans several requests to the primary.
   *
   * An earlier write of this gateway may have timed out, but still be in progress. This method first makes
   * sure that such writes have either finished or can no longer take effect. Waiting for them later could
   * deadlock, because they may need a key that the transaction has locked by then.
   */
  async #begin(): Promise<RemoteTransaction> {
    const { pending, dependencies, call, noteProgress } = this.#options;
    const { database } = pending;
    await dependencies.cluster.resolveInDoubt({ prefix: database.layout.prefix }, call);
    return new RemoteTransaction({
      clock: dependencies.clock,
      random: dependencies.random,
      database,
      call,
      noteProgress,
    });
  }

  async #commitWithoutLocks(rows: FetchedRows, evaluation: BulkEvaluation): Promise<boolean> {
    const { pending, reservation } = this.#options;
    this.releaseLocks();
    this.#warn('a node runs release 0.34.0 or older');
    if (!changesLog(evaluation)) {
      if (!rows.isSnapshot) await reservation.send(this.#lastBatchOf(rows, evaluation), rows);
      return true;
    }
    if (!(await reservation.hold(pending.keys, rows, evaluation))) return false;
    const lastBatch = await this.#prepareLastBatch(rows, evaluation);
    await this.#writeInSteps(evaluation.bulk, () => reservation.send(lastBatch, rows, STEP_OPTIONS));
    return true;
  }

  /**
   * Returns the operations of the request that commits the script. If the script has written more pages of
   * large collections than fit into that request, this method first uploads the excess pages.
   */
  async #prepareLastBatch(rows: FetchedRows, evaluation: Evaluation): Promise<Operation[]> {
    const { pending, dependencies, call, noteProgress } = this.#options;
    for (const makeBatch of planCommit(pending.database.layout, rows, evaluation).pagesAhead) {
      await dependencies.cluster.write(makeBatch(), call, { transaction: this.#transaction?.writeStep });
      noteProgress();
    }
    return this.#lastBatchOf(rows, evaluation);
  }

  #lastBatchOf(rows: FetchedRows, evaluation: Evaluation): Operation[] {
    const { layout, cluster } = this.#options.pending.database;
    const { guarded } = planCommit(layout, rows, evaluation);
    const operations = [...guarded, ...cluster.channels.operationsOf(evaluation.messages)];
    // The primary rejects a request without operations. If there are none, send a condition that always
    // holds: that the key `hashedPrefix`, which the gateway never writes, is absent.
    return operations.length > 0 ? operations : [{ check: layout.hashedPrefix, ifAbsent: true }];
  }

  /**
   * Commits a script non-atomically: its deletes go in several requests, and `sendValues` sends the other
   * writes. The order limits the harm of a crash in between:
   * - If the script only removes data, the deletes come first. A set that lists the keys to delete, for
   *   example, then survives the crash, so that a rerun finds the remaining keys.
   * - Any other script may have moved data out of the deleted keys. They are deleted last, and only if they
   *   are unchanged, so that no data is lost.
   */
  async #writeInSteps(bulk: BulkKeys, sendValues: () => Promise<unknown>): Promise<void> {
    const { pending, call } = this.#options;
    call.signal?.throwIfAborted();
    if (bulk.onlyRemoves) await this.#deleteInSteps(bulk);
    await sendFor([pending].filter(isAwaited), sendValues);
    if (!bulk.onlyRemoves) await this.#deleteInSteps(bulk);
  }

  async #deleteInSteps({ parts, onlyRemoves }: BulkKeys): Promise<void> {
    const { pending, noteProgress } = this.#options;
    for (const part of parts.filter(({ isDeleted }) => isDeleted)) {
      const keys = onlyRemoves ? keysIn(part).map(([key]) => [key] as const) : keysIn(part);
      pending.hasWrittenPart = true;
      await removeKeys(pending.database, keys, STEP_OPTIONS, this.#transaction?.writeStep);
      noteProgress();
    }
  }

  #warn(reason: string): void {
    const { pending, dependencies } = this.#options;
    dependencies.warn(
      `${describeTransaction(pending.transaction.commands)} is not atomic, because ${reason}`,
    );
  }
}
