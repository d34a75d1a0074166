/**
 * Brings what SQLite has applied into its database file from time to time. Only what a checkpoint
 * has covered may be removed from the log.
 */
import type { LogPoint } from '../../protocol/epoch-history.ts';
import { ShiplogError, isDiskFull } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Metrics } from '../../env/observe/metrics.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { Store } from './store.ts';

export interface CheckpointerOptions {
  readonly store: Store;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** What SQLite holds without the log already. */
  readonly checkpointedLsn: number;
  /** Bytes of log that no checkpoint has covered yet. */
  readonly uncheckpointedBytes: () => number;
  /** Room on the disk. */
  readonly freeBytes: () => Promise<number>;
  /** A checkpoint is due after this many applied operations, after half of the log that may lack one … */
  readonly operations: number;
  /** … or after this time, if anything was applied at all. */
  readonly intervalMs: number;
  /** Called whenever the position that SQLite holds without the log has risen. */
  readonly onCheckpointed: (point: LogPoint) => void;
  readonly onFailed: (error: unknown) => void;
}

/** A reader (a snapshot being made) can keep a checkpoint from finishing: ask again after this time. */
const RETRY_MS = 200;

export class Checkpointer {
  readonly #options: CheckpointerOptions;
  #checkpointedLsn: number;
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  #isStopped = false;
  readonly #trouble: LogOnce;
  /**
   * A copy of the table that is being made was in the way of the last attempt, and there is room for log to
   * gather meanwhile.
   */
  #isHeldUp = false;
  #roomWaiters: PromiseWithResolvers<void>[] = [];

  constructor(options: CheckpointerOptions) {
    this.#options = options;
    this.#trouble = new LogOnce(options.logger, 'no disk space for a checkpoint; trying again');
    this.#checkpointedLsn = options.checkpointedLsn;
    this.#schedule(options.intervalMs);
  }

  /** To be called after every transaction of the store. */
  noteApplied(): void {
    const { store, operations, uncheckpointedBytes } = this.#options;
    // Large values fill the log long before there are so many: who begins only when there is no more room
    // keeps all writes waiting.
    if (
      store.applied.lsn - this.#checkpointedLsn >= operations ||
      uncheckpointedBytes() > LIMITS.uncheckpointedBytesMax / 2
    ) {
      this.request();
    }
  }

  /**
   * The log beyond the last checkpoint is what a restart has to replay, so it is bounded: resolves when there
   * is room for more.
   * @throws ShiplogError `disk-full` where a checkpoint finds no space, `stopping`.
   */
  async room(): Promise<void> {
    while (!this.#hasRoom()) {
      if (this.#isStopped) throw new ShiplogError('stopping', 'this node is stopping; ask another one');
      this.request();
      const waiter = Promise.withResolvers<void>();
      this.#roomWaiters.push(waiter);
      await waiter.promise;
    }
  }

  #hasRoom(): boolean {
    return (
      this.#options.uncheckpointedBytes() <=
      (this.#isHeldUp ? LIMITS.uncheckpointedBytesDuringCopyMax : LIMITS.uncheckpointedBytesMax)
    );
  }

  /** Starts a checkpoint unless one is running. */
  request(): void {
    if (
      this.#isStopped ||
      this.#running !== undefined ||
      this.#options.store.applied.lsn === this.#checkpointedLsn
    ) {
      return;
    }
    this.#running = this.#run().catch(this.#options.onFailed);
  }

  async #run(): Promise<void> {
    const { clock, metrics } = this.#options;
    const startedMs = clock.monotonicMs();
    const point = await this.#checkpoint();
    metrics.checkpointSeconds.observe((clock.monotonicMs() - startedMs) / 1000);
    this.#running = undefined;
    const isFurther = point !== undefined && point.lsn > this.#checkpointedLsn;
    if (isFurther) {
      this.#checkpointedLsn = point.lsn;
      this.#options.onCheckpointed(point);
    }
    // Who finds too little room all the same asks for the next checkpoint: that is of use only after one that
    // got further.
    if (isFurther || this.#hasRoom()) for (const waiter of this.#roomWaiters.splice(0)) waiter.resolve();
    this.#schedule(point === undefined ? RETRY_MS : this.#options.intervalMs);
  }

  /** Without disk space there is no checkpoint for now; the log keeps what it would have covered. */
  async #checkpoint(): Promise<LogPoint | undefined> {
    const { store, uncheckpointedBytes, freeBytes } = this.#options;
    try {
      const point = await store.checkpoint();
      this.#trouble.end();
      // SQLite's own WAL grows as the log does. Neither may take the room of the copy.
      this.#isHeldUp = point === undefined && (await freeBytes()) >= LIMITS.diskFreeBytesMin;
      // A digest can be made again. Writes would wait for it, for minutes where the table is large.
      if (point === undefined && uncheckpointedBytes() > LIMITS.uncheckpointedBytesMax / 2) {
        store.endDigests();
      }
      return point;
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      this.#trouble.note(error);
      // The log must not take the room that a checkpoint needs.
      this.#isHeldUp = false;
      const refusal = new ShiplogError(
        'disk-full',
        `the log can not grow before there is space for a checkpoint: ${error.message}`,
        { cause: error, retryAfterS: 5 },
      );
      for (const waiter of this.#roomWaiters.splice(0)) waiter.reject(refusal);
      return undefined;
    }
  }

  #schedule(delayMs: number): void {
    this.#timer?.cancel();
    if (this.#isStopped) return;
    this.#timer = this.#options.clock.setTimer(delayMs, () => {
      this.#schedule(this.#options.intervalMs);
      this.request();
    });
  }

  /** Starts no other checkpoint, and turns away who waits for room. */
  beginStop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    for (const waiter of this.#roomWaiters.splice(0)) waiter.resolve();
  }

  /** Waits for a running checkpoint. */
  async stop(): Promise<void> {
    this.beginStop();
    await this.#running;
  }
}
