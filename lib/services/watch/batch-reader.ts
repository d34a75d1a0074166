/** Reads batches of the log for watchers: recent batches from memory, and older ones from the log's files. */
import { ShiplogError } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import type { Batch } from '../../protocol/operation.ts';
import { formatPosition } from '../../protocol/position.ts';
import type { Wal } from '../../storage/wal/wal.ts';

const RECENT_BYTES_MAX = 8 * MIB;
/** A cached batch takes about this much memory in addition to its payload. */
const BATCH_EXTRA_BYTES = 1024;
/**
 * One read from the log's files stops after this many bytes. Watchers read the files one at a time, so a
 * longer read would keep the others waiting.
 */
const READ_BYTES_MAX = MIB;

/** Processes one batch, and returns false to stop the read. */
export type BatchVisitor = (batch: Batch) => boolean;

export class BatchReader {
  readonly #wal: Wal;
  /** The newest batches. They are consecutive, and end with the last one that reads can see. */
  readonly #recent: Batch[] = [];
  #recentBytes = 0;
  #lastRead: Promise<unknown> = Promise.resolve();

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

  /** Call this in place of `keep` for batches that are not kept, because the cache must have no gap. */
  clear(): void {
    this.#recent.length = 0;
    this.#recentBytes = 0;
  }

  /**
   * Reads the log after `afterLsn`, and passes one or more batches of operations to `visit`. The operation at
   * `afterLsn + 1` must already be visible to reads.
   * @returns a promise if the batches must be read from disk, otherwise undefined.
   * @throws ShiplogError `position-compacted` or `log-damaged`, by rejecting the promise.
   */
  read(afterLsn: number, visit: BatchVisitor): Promise<void> | undefined {
    const recent = this.#recent;
    if (recent.length === 0 || afterLsn + 1 < recent[0]!.firstLsn) {
      return this.serialized(() => this.#readFiles(afterLsn, visit));
    }
    let index = recent.findLastIndex(({ firstLsn }) => firstLsn <= afterLsn + 1);
    while (index < recent.length && visit(recent[index]!)) index += 1;
    return undefined;
  }

  /**
   * Runs disk reads one at a time. Thousands of watchers may reconnect at once, and each read takes a
   * megabyte of memory.
   */
  serialized<Result>(read: () => Promise<Result>): Promise<Result> {
    const reading = this.#lastRead.then(read);
    this.#lastRead = reading.then(
      () => {},
      () => {},
    );
    return reading;
  }

  /**
   * Checks that the log still has the operations after `afterLsn`.
   * @throws ShiplogError `position-compacted` if retention has removed them.
   */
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
