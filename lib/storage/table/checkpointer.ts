/**
 * Schedules checkpoints, which move SQLite's applied transactions into its database file. Retention may only
 * delete log that a checkpoint has covered.
 */
import type { LogPoint } from '../../protocol/epoch-history.ts';
import { ShiplogError, isDiskFull } from '../../base/errors.ts';
import { Broadcast } from '../../base/async/broadcast.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Metrics } from '../../env/observe/metrics.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { Backlog } from '../write-throttle.ts';
import { StepTimer } from './step-timer.ts';
import type { Store } from './store.ts';

export interface CheckpointerOptions {
  readonly store: Store;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** The LSN up to which the store survives a crash without the log, at the start. */
  readonly checkpointedLsn: number;
  /** Bytes of log that no checkpoint has covered yet. */
  readonly uncheckpointedBytes: () => number;
  /** Returns the free disk space. */
  readonly freeBytes: () => Promise<number>;
  /** A checkpoint is due after this many applied operations, or at half of `uncheckpointedBytesMax`. */
  readonly operations: number;
  /** A checkpoint is also due after this time, if anything was applied. */
  readonly intervalMs: number;
  /** Called whenever a checkpoint has advanced the position that survives a crash without the log. */
  readonly onCheckpointed: (point: LogPoint) => void;
  readonly onFailed: (error: unknown) => void;
}

/** A reader (a snapshot being made) can keep a checkpoint from finishing: ask again after this time. */
const RETRY_MS = 200;

export class Checkpointer implements Backlog {
  readonly #options: CheckpointerOptions;
  readonly #stepTimer: StepTimer;
  #checkpointedLsn: number;
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  #isStopped = false;
  readonly #diskFullWarning: LogOnce;
  /**
   * True if a table copy blocked the last checkpoint and the disk has space to spare. The log may then grow
   * to a higher limit.
   */
  #isHeldUp = false;
  /** Fires when commits that wait for capacity should check again. */
  readonly #progress = new Broadcast();
  /** The error for the commits that were waiting when a checkpoint last found the disk full. */
  #lastRefusal: ShiplogError | undefined;

  constructor(options: CheckpointerOptions) {
    this.#options = options;
    this.#diskFullWarning = new LogOnce(options.logger, 'no disk space for a checkpoint; trying again');
    this.#stepTimer = new StepTimer(options.clock);
    this.#checkpointedLsn = options.checkpointedLsn;
    this.#schedule(options.intervalMs);
  }

  /** To be called after every transaction of the store. */
  noteApplied(): void {
    const { store, operations, uncheckpointedBytes } = this.#options;
    // Large values reach the byte limit long before the operation count. Start at half of the limit, because
    // at the limit itself all writes would wait for the checkpoint.
    if (
      store.applied.lsn - this.#checkpointedLsn >= operations ||
      uncheckpointedBytes() > LIMITS.uncheckpointedBytesMax / 2
    ) {
      this.request();
    }
  }

  /**
   * Resolves when the log after the last checkpoint is within its limit. The limit bounds how much a restart
   * must replay.
   * @throws ShiplogError `disk-full` if a checkpoint finds no space, `stopping`.
   */
  async waitForCapacity(): Promise<void> {
    while (!this.#hasCapacity()) {
      if (this.#isStopped) throw new ShiplogError('stopping', 'this node is stopping; ask another one');
      this.request();
      const earlierRefusal = this.#lastRefusal;
      await this.#progress.next();
      if (this.#lastRefusal !== undefined && this.#lastRefusal !== earlierRefusal) throw this.#lastRefusal;
    }
  }

  #hasCapacity(): boolean {
    return this.headroomBytes >= 0;
  }

  get headroomBytes(): number {
    const bytesMax = this.#isHeldUp ? LIMITS.uncheckpointedBytesDuringCopyMax : LIMITS.uncheckpointedBytesMax;
    return bytesMax - this.#options.uncheckpointedBytes();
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
    // A woken commit that still lacks capacity requests another checkpoint at once. Wake it only after
    // progress, or the two would spin.
    if (isFurther || this.#hasCapacity()) this.#progress.fire();
    this.#schedule(point === undefined ? RETRY_MS : this.#options.intervalMs);
  }

  /** Returns undefined if a reader or a full disk blocked the checkpoint. The log then keeps its records. */
  async #checkpoint(): Promise<LogPoint | undefined> {
    const { store, uncheckpointedBytes, freeBytes } = this.#options;
    try {
      const point = await store.checkpoint();
      this.#diskFullWarning.end();
      // SQLite's WAL grows along with the log. Neither may use up the space that the table copy needs.
      this.#isHeldUp = point === undefined && (await freeBytes()) >= LIMITS.diskFreeBytesMin;
      // Cancel running digests, which can be repeated. On a large table they would block writes for minutes.
      if (point === undefined && uncheckpointedBytes() > LIMITS.uncheckpointedBytesMax / 2) {
        store.endDigests();
      }
      return point;
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      this.#diskFullWarning.note(error);
      // Return to the lower limit: the log must not use up the space that a checkpoint needs.
      this.#isHeldUp = false;
      // Commits are better refused at once than slowed down: only deletes can free the disk.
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

  /** Stops starting checkpoints, and rejects the commits that wait for capacity. */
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
