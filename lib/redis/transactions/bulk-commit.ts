/**
 * Commits a script that has used more keys than one batch takes.
 *
 * The gateway stages all keys on the primary, which locks them and reports those that have changed. After a change, the
 * script runs again while the locks stay, so even a script on busy keys gets through. One last batch commits everything.
 *
 * If the nodes are too old for that, or the writes exceed a log frame, the gateway deletes the keys in steps instead.
 */
import { isShiplogError } from '../../base/errors.ts';
import type { CallOptions } from '../../client/index.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import { type BulkKeys, keyPartsOf, keysIn } from '../../evaluator/run/key-parts.ts';
import { type Evaluation, changesLog } from '../../evaluator/run/evaluate.ts';
import { describeTransaction } from '../../evaluator/run/limit-warning.ts';
import { removeKeys } from '../store/bulk-removal.ts';
import type { Operation } from '../store/cluster.ts';
import { planCommit } from '../store/commit-plan.ts';
import type { FetchedRows } from '../store/database.ts';
import { RemoteTransaction } from '../store/remote-transaction.ts';
import type { GroupParts } from './group-parts.ts';
import type { GroupTurn } from './group-turn.ts';
import { type Job, isAwaited, sendFor } from './job.ts';

export type BulkEvaluation = Evaluation & { readonly bulk: BulkKeys };

export interface BulkCommitOptions {
  readonly job: Job;
  readonly parts: GroupParts;
  readonly turn: GroupTurn;
  readonly call: CallOptions;
  readonly noteProgress: () => void;
  /** Receives the keys that the next attempt has to read again. */
  readonly onChanged: (keys: readonly Bytes[]) => void;
}

/** Steps that have begun go on after their client has disconnected, and outlast a failover. */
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
   * Returns false if a key has changed, so that the script has to run again.
   * @throws PreconditionFailed in the same case; the other errors of Shiplog's client.
   */
  async commit(rows: FetchedRows, evaluation: BulkEvaluation): Promise<boolean> {
    const { cluster } = this.#options.parts;
    if (!(await cluster.allowsStaging())) return this.#commitWithoutLocks(rows, evaluation);
    if (changesLog(evaluation)) return this.#commitWithLocks(rows, evaluation);

    // A script that only reads also has to work for a gateway that can't write, and so can't lock.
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
    const { job, parts, call, onChanged } = this.#options;
    const { reads, writes, bulk } = evaluation;
    const transaction = (this.#transaction ??= await this.#begin());
    // The last batch does the writes of its own keys, so those are staged as checks.
    const batchParts = keyPartsOf(reads.keys(), rows.items, { reads, writes: new Map() });
    const changedKeys = await transaction.stage([...batchParts, ...bulk.parts]);
    onChanged(changedKeys);
    if (changedKeys.length > 0) return false;

    // Only a key that gets a value keeps its condition, because the value may depend on a key that has since expired.
    const conditions = new Map(reads.entries().filter(([key]) => writes.get(key) !== undefined));
    const lastBatch = await this.#prepareLastBatch(rows, { ...evaluation, reads: conditions });
    const terms = { role: job.role, transaction: transaction.commitStep };
    call.signal?.throwIfAborted();
    try {
      await sendFor(changesLog(evaluation) ? [job] : [], () => parts.cluster.write(lastBatch, call, terms));
    } catch (error) {
      const { cause } = error as Error;
      const reason = isShiplogError(cause) ? cause.extra['notAtomicBecause'] : undefined;
      if (typeof reason !== 'string') throw error;
      this.#warn(reason);
      const guarded = this.#lastBatchOf(rows, evaluation);
      await this.#writeInSteps(bulk, () =>
        parts.cluster.write(guarded, STEP_OPTIONS, { ...terms, transaction: transaction.writeStep }),
      );
    }
    return true;
  }

  /**
   * Once the locks are taken, other writes of this gateway may wait for them, so the script must not wait for those
   * writes in turn. It therefore waits for all earlier writes of its database now.
   */
  async #begin(): Promise<RemoteTransaction> {
    const { job, parts, call, noteProgress } = this.#options;
    const { database } = job;
    await parts.cluster.settle({ prefix: database.layout.prefix }, call);
    return new RemoteTransaction({ clock: parts.clock, random: parts.random, database, call, noteProgress });
  }

  async #commitWithoutLocks(rows: FetchedRows, evaluation: BulkEvaluation): Promise<boolean> {
    const { job, turn } = this.#options;
    this.releaseLocks();
    this.#warn('a node runs release 0.34.0 or older');
    if (!changesLog(evaluation)) {
      if (!rows.isSnapshot) await turn.send(this.#lastBatchOf(rows, evaluation), rows);
      return true;
    }
    if (!(await turn.hold(job.keys, rows, evaluation))) return false;
    const lastBatch = await this.#prepareLastBatch(rows, evaluation);
    await this.#writeInSteps(evaluation.bulk, () => turn.send(lastBatch, rows, STEP_OPTIONS));
    return true;
  }

  /** Sends the new pages that the last batch has no room for, and returns that batch. */
  async #prepareLastBatch(rows: FetchedRows, evaluation: Evaluation): Promise<Operation[]> {
    const { job, parts, call, noteProgress } = this.#options;
    for (const makeBatch of planCommit(job.database.layout, rows, evaluation).pagesAhead) {
      await parts.cluster.write(makeBatch(), call, { transaction: this.#transaction?.writeStep });
      noteProgress();
    }
    return this.#lastBatchOf(rows, evaluation);
  }

  #lastBatchOf(rows: FetchedRows, evaluation: Evaluation): Operation[] {
    const { layout, cluster } = this.#options.job.database;
    const { guarded } = planCommit(layout, rows, evaluation);
    const operations = [...guarded, ...cluster.channels.operationsOf(evaluation.messages)];
    // A batch can't be empty. The gateway never stores this key, so the check passes.
    return operations.length > 0 ? operations : [{ check: layout.hashedPrefix, ifAbsent: true }];
  }

  /**
   * A script that only removes data deletes its keys first, so that a second run finds what a crash has left. Any other
   * script may have moved data out of its keys, so those go last, and only if they are unchanged.
   */
  async #writeInSteps(bulk: BulkKeys, sendValues: () => Promise<unknown>): Promise<void> {
    const { job, call } = this.#options;
    call.signal?.throwIfAborted();
    if (bulk.onlyRemoves) await this.#deleteInSteps(bulk);
    await sendFor([job].filter(isAwaited), sendValues);
    if (!bulk.onlyRemoves) await this.#deleteInSteps(bulk);
  }

  async #deleteInSteps({ parts, onlyRemoves }: BulkKeys): Promise<void> {
    const { job, noteProgress } = this.#options;
    for (const part of parts.filter(({ isDeleted }) => isDeleted)) {
      const keys = onlyRemoves ? keysIn(part).map(([key]) => [key] as const) : keysIn(part);
      job.hasWrittenPart = true;
      await removeKeys(job.database, keys, STEP_OPTIONS, this.#transaction?.writeStep);
      noteProgress();
    }
  }

  #warn(reason: string): void {
    const { job, parts } = this.#options;
    parts.warn(`${describeTransaction(job.transaction.commands)} is not atomic, because ${reason}`);
  }
}
