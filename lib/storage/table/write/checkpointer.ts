/**
 * Schedules checkpoints, which move SQLite's applied transactions into its database file. A segment of
 * Shiplog's log may be deleted only after a checkpoint has covered it.
 */
import type { LogPoint } from '../../../protocol/epoch-history.ts';
import { ShiplogError, isDiskFull } from '../../../base/errors.ts';
import { Broadcast } from '../../../base/async/broadcast.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Clock, Timer } from '../../../env/time/clock.ts';
import type { Logger } from '../../../env/observe/logger.ts';
import type { Metrics } from '../../../env/observe/metrics.ts';
import { LogOnce } from '../../../env/observe/log-once.ts';
import type { Backlog } from '../../write-throttle.ts';
import { FOREIGN_LOCK_REMEDY, FOREIGN_LOCKS, refuseIfLocked } from '../foreign-lock.ts';
import { StepTimer } from '../step-timer.ts';
import type { Store } from '../store.ts';

export interface CheckpointerOptions {
  readonly store: Store;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** The LSN up to which the store is already durable when the checkpointer is created. */
  readonly checkpointedLsn: number;
  /** Bytes of log that no checkpoint has covered yet, including the values that renewals leave out. */
  readonly uncheckpointedBytes: () => number;
  /** Returns whether many writes are waiting for the store's next transaction. Default: false. */
  readonly isUnderLoad?: () => boolean;
  readonly freeBytes: () => Promise<number>;
  /** A checkpoint is due after this many applied operations. */
  readonly operations: number;
  /** A checkpoint is also due after this time, if anything was applied. */
  readonly intervalMs: number;
  /** Called after each checkpoint that made progress. Up to `point`, the store is durable without the log. */
  readonly onCheckpointed: (point: LogPoint) => void;
  readonly onFailed: (error: unknown) => void;
}

/** A checkpoint that a long reader or a full disk has prevented is retried after this time. */
const RETRY_MS = 200;

export class Checkpointer implements Backlog {
  readonly #options: CheckpointerOptions;
  readonly #stepTimer: StepTimer;
  #checkpointedLsn: number;
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  #isStopped = false;
  readonly #diskFullWarning: LogOnce;
  readonly #readerWarning: LogOnce;
  /**
   * True while a long read, such as a table copy, blocks checkpoints and the disk has space to spare. The log
   * may then grow beyond its normal size limit, so that writes can continue.
   */
  #isHeldUp = false;
  /** Wakes the commits that wait in `waitForCapacity`. */
  readonly #progress = new Broadcast();
  /**
   * The last checkpoint's failure on a full disk. The commits that were waiting for it fail with this error.
   * Later ones wait for another attempt.
   */
  #lastRefusal: ShiplogError | undefined;

  constructor(options: CheckpointerOptions) {
    this.#options = options;
    this.#diskFullWarning = new LogOnce(options.logger, 'no disk space for a checkpoint; trying again');
    this.#readerWarning = new LogOnce(options.logger, 'this node can not checkpoint; trying again');
    this.#stepTimer = new StepTimer(options.clock);
    this.#checkpointedLsn = options.checkpointedLsn;
    this.#schedule(options.intervalMs);
  }

  /** Starts a checkpoint if one is due. Call it after every transaction of the store. */
  noteApplied(): void {
    const { store, operations, uncheckpointedBytes } = this.#options;
    // Starting halfway to the log's limit lets the checkpoint finish before writes have to wait.
    if (
      store.applied.lsn - this.#checkpointedLsn >= operations ||
      uncheckpointedBytes() > LIMITS.uncheckpointedBytesMax / 2
    ) {
      this.request();
    }
  }

  /**
   * Waits until the log written since the last checkpoint is within its size limit. That limit bounds how
   * much a restart must replay.
   * @throws ShiplogError `disk-full` if a checkpoint runs out of space.
   * @throws ShiplogError `stopping` if the node is stopping.
   * @throws ShiplogError `overloaded` if `failsIfLocked` is set, and another process has locked the table.
   */
  async waitForCapacity({ failsIfLocked = false } = {}): Promise<void> {
    while (!this.hasCapacity) {
      if (this.#isStopped) throw new ShiplogError('stopping', 'this node is stopping; ask another one');
      this.request();
      if (failsIfLocked) refuseIfLocked(this.#options.store.foreignLock);
      const earlierRefusal = this.#lastRefusal;
      await this.#progress.next();
      if (this.#lastRefusal !== undefined && this.#lastRefusal !== earlierRefusal) throw this.#lastRefusal;
    }
  }

  get hasCapacity(): boolean {
    return this.headroomBytes >= 0;
  }

  get headroomBytes(): number {
    const bytesMax = this.#isHeldUp ? LIMITS.uncheckpointedBytesDuringCopyMax : LIMITS.uncheckpointedBytesMax;
    return bytesMax - this.#options.uncheckpointedBytes();
  }

  get isHalfFull(): boolean {
    return this.headroomBytes < this.#options.uncheckpointedBytes();
  }

  get stepMs(): number {
    return this.#isStopped ? 0 : this.#stepTimer.estimateMs;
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

  /** Starts a checkpoint unless one is running, and waits until it has ended, also if it makes no progress. */
  async attempt(): Promise<void> {
    this.request();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { clock, metrics } = this.#options;
    const startedMs = clock.monotonicMs();
    this.#stepTimer.start();
    const point = await this.#checkpoint();
    const durationMs = clock.monotonicMs() - startedMs;
    if (point !== undefined) this.#stepTimer.finish(durationMs);
    metrics.checkpointSeconds.observe(durationMs / 1000);
    this.#running = undefined;
    const isFurther = point !== undefined && point.lsn > this.#checkpointedLsn;
    if (isFurther) {
      this.#checkpointedLsn = point.lsn;
      this.#options.onCheckpointed(point);
    }
    // Without progress, each woken commit would request another checkpoint at once, in a busy loop.
    if (isFurther || this.hasCapacity) this.#progress.fire();
    this.#noteForeignReader();
    this.#schedule(point === undefined ? RETRY_MS : this.#options.intervalMs);
  }

  /** Logs a reader in another process, and wakes the waiting commits once, so that they can give up. */
  #noteForeignReader(): void {
    if (this.#options.store.foreignLock !== 'read') return this.#readerWarning.end();
    // The reader may stay for hours. Counted as one slow checkpoint, it would throttle writes ever more.
    this.#stepTimer.finish(0);
    if (this.#readerWarning.reason === undefined) this.#progress.fire();
    this.#readerWarning.note(FOREIGN_LOCKS.read, { whatToDo: FOREIGN_LOCK_REMEDY });
  }

  /** Returns the position up to which SQLite is durable, or undefined after a long read or on a full disk. */
  async #checkpoint(): Promise<LogPoint | undefined> {
    const { store, uncheckpointedBytes, freeBytes } = this.#options;
    try {
      const point = await store.checkpoint(this.#options.isUnderLoad);
      this.#diskFullWarning.end();
      // Keep the normal limit if disk space is low, because the reader may be copying the table and need the
      // space.
      this.#isHeldUp = point === undefined && (await freeBytes()) >= LIMITS.diskFreeBytesMin;
      // A digest blocks checkpoints, and at the log's limit writes could stall for minutes. So cancel the
      // digests halfway to that limit. They can be requested again later.
      if (point === undefined && uncheckpointedBytes() > LIMITS.uncheckpointedBytesMax / 2) {
        store.endDigests();
      }
      return point;
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      this.#diskFullWarning.note(error);
      // A larger log would use up the space that the next checkpoint needs.
      this.#isHeldUp = false;
      // Commits should now fail at once instead of being slowed down. A duration of 0 turns the throttle off.
      this.#stepTimer.finish(0);
      this.#lastRefusal = new ShiplogError(
        'disk-full',
        `the log can not grow before there is space for a checkpoint: ${error.message}`,
        { cause: error, retryAfterS: 5 },
      );
      this.#progress.fire();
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

  /** Prevents new checkpoints, and rejects the commits that wait in `waitForCapacity`. */
  beginStop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#progress.fire();
  }

  /** Waits for a running checkpoint. */
  async stop(): Promise<void> {
    this.beginStop();
    await this.#running;
  }
}
