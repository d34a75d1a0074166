/** Batches of the log for watchers: the newest from memory, older ones from its files. */
import { ShiplogError } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import type { Batch } from '../../protocol/operation.ts';
import { formatPosition } from '../../protocol/position.ts';
import type { Wal } from '../../storage/wal/wal.ts';

const RECENT_BYTES_MAX = 8 * MIB;
/** What a small batch keeps in memory beside its payload, about. */
const BATCH_EXTRA_BYTES = 1024;
/** One read of the files ends here, and the next watcher has its turn. */
const READ_BYTES_MAX = MIB;

/** Looks at one batch, and returns false when it wants no more. */
export type BatchVisitor = (batch: Batch) => boolean;

export class BatchReader {
  readonly #wal: Wal;
  /** Without a gap, up to the last one that is visible. */
  readonly #recent: Batch[] = [];
  #recentBytes = 0;
  #lastTurn: Promise<unknown> = Promise.resolve();

  constructor(wal: Wal) {
    this.#wal = wal;
  }

  keep(batches: readonly Batch[]): void {
    for (const batch of batches) {
      this.#recent.push({ ...batch, payload: Buffer.from(batch.payload) });
      this.#recentBytes += batch.payload.length + BATCH_EXTRA_BYTES;
    }
    while (this.#recentBytes > RECENT_BYTES_MAX && this.#recent.length > batches.length) {
      this.#recentBytes -= this.#recent.shift()!.payload.length + BATCH_EXTRA_BYTES;
    }
  }

  /**
   * Visits batches from the one that holds the operation after `afterLsn`, which has to be visible. It visits
   * at least that one.
   * @returns a promise if it has to read files. That rejects with ShiplogError `position-compacted` or
   * `log-damaged`.
   */
  read(afterLsn: number, visit: BatchVisitor): Promise<void> | undefined {
    const recent = this.#recent;
    if (recent.length === 0 || afterLsn + 1 < recent[0]!.firstLsn) {
      return this.inTurn(() => this.#readFiles(afterLsn, visit));
    }
    let index = recent.findLastIndex(({ firstLsn }) => firstLsn <= afterLsn + 1);
    while (index < recent.length && visit(recent[index]!)) index += 1;
    return undefined;
  }

  /**
   * Reads of the disk run one at a time: thousands of watchers may come back at once, and each read takes a
   * megabyte.
   */
  inTurn<Result>(read: () => Promise<Result>): Promise<Result> {
    const reading = this.#lastTurn.then(read);
    this.#lastTurn = reading.then(
      () => {},
      () => {},
    );
    return reading;
  }

  /** @throws ShiplogError `position-compacted` where the log lacks what follows `afterLsn`. */
  refuseCompacted(afterLsn: number): void {
    const { start, history } = this.#wal;
    if (afterLsn >= start.lsn) return;
    const oldest = formatPosition(history.positionOf(start.lsn));
    throw new ShiplogError(
      'position-compacted',
      `the log of this node begins after ${oldest}: begin anew with initial=true`,
      { extra: { oldest } },
    );
  }

  async #readFiles(afterLsn: number, visit: BatchVisitor): Promise<void> {
    this.refuseCompacted(afterLsn);
    let bytes = 0;
    try {
      for await (const batch of this.#wal.readBatches(afterLsn)) {
        bytes += batch.payload.length;
        if (!visit(batch) || bytes >= READ_BYTES_MAX) return;
      }
    } catch (error) {
      // Retention may have removed the file meanwhile.
      this.refuseCompacted(afterLsn);
      throw error;
    }
  }
}
