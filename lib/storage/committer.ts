/**
 * The one way into a node's data, for both roles: log first, then the visible table. It has one caller at a
 * time: a primary's group commit, a replica's receiver, or between them whoever ends or opens an epoch.
 */
import type { EpochHistory } from '../protocol/epoch-history.ts';
import { type ShiplogError, assert, isShiplogError, isDiskFull } from '../base/errors.ts';
import type { Batch } from '../protocol/operation.ts';
import { OperationCursor, operationCount } from '../protocol/operation-codec.ts';
import type { Metrics } from '../env/observe/metrics.ts';
import type { VisibleTable } from './table/visible-table.ts';
import type { FrameSource, Wal } from './wal/wal.ts';

export interface CommitterOptions {
  readonly wal: Wal;
  readonly table: VisibleTable;
  readonly metrics: Metrics;
  /** Resolves when the log beyond the last checkpoint is within its bound. */
  readonly checkpointRoom: () => Promise<void>;
  /** Called once, when the log can't be trusted with another write. */
  readonly onPoisoned: (error: ShiplogError) => void;
  /** Called whenever something was not written, for want of room. */
  readonly onDiskFull: () => void;
}

export class Committer {
  /** Hears of each group in the turn in which it becomes visible. Whoever keeps a payload copies it. */
  onCommitted: (batches: readonly Batch[]) => void = () => {};
  readonly #options: CommitterOptions;
  #isCommitting = false;
  #isWriting = false;
  #writtenCount = 0;

  constructor(options: CommitterOptions) {
    this.#options = options;
  }

  /** A group is on its way to the disk. Whoever still waits for room proves nothing about it. */
  get isWriting(): boolean {
    return this.#isWriting;
  }

  /** Groups for which the log came to an end, whichever. */
  get writtenCount(): number {
    return this.#writtenCount;
  }

  /** Of the log, up to its durable end. */
  get history(): EpochHistory {
    return this.#options.wal.history;
  }

  /**
   * Appends one write group, syncs it and makes it visible. See `Wal.append` for the errors.
   * @returns the batches with their LSNs.
   */
  async commit(sources: readonly FrameSource[]): Promise<readonly Batch[]> {
    const { table, metrics } = this.#options;
    assert(!this.#isCommitting, 'commits must not overlap');
    this.#isCommitting = true;
    try {
      // A promotion has to find its place on a disk that is full, too.
      if (sources.every(({ control }) => control === undefined)) await this.#room();
      const batches = await this.#append(sources);
      table.show(batches);
      for (const batch of batches) {
        metrics.operationsCommitted.increment(dataOperationCount(batch));
        metrics.batchOperations.observe(operationCount(batch));
      }
      this.onCommitted(batches);
      return batches;
    } catch (error) {
      if (isShiplogError(error, 'log-poisoned')) this.#options.onPoisoned(error);
      if (isDiskFull(error)) this.#options.onDiskFull();
      throw error;
    } finally {
      this.#isCommitting = false;
    }
  }

  async #room(): Promise<void> {
    await this.#options.table.room();
    await this.#options.checkpointRoom();
  }

  async #append(sources: readonly FrameSource[]): Promise<readonly Batch[]> {
    this.#isWriting = true;
    try {
      return await this.#options.wal.append(sources);
    } finally {
      this.#isWriting = false;
      this.#writtenCount += 1;
    }
  }
}

/** Without first answers, and records of epochs. */
function dataOperationCount({ payload }: Batch): number {
  let count = 0;
  for (const operation = new OperationCursor(payload); operation.next();) if (operation.isData) count += 1;
  return count;
}
