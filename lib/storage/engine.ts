/**
 * One generation at work: log, store, visible table and committer, put together and recovered.
 * Whoever holds an engine has a consistent state.
 */
import { endInTurn } from '../base/async/end-in-turn.ts';
import { retryWhileDiskFull } from '../env/disk/disk-full-retry.ts';
import type { EpochHistory, LogPoint } from '../protocol/epoch-history.ts';
import { ShiplogError, isDiskFull } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Timer } from '../env/time/clock.ts';
import { Committer } from './committer.ts';
import { DiskRoom } from './disk-room.ts';
import type { ClusterTime } from './table/cluster-time.ts';
import { VisibleTable } from './table/visible-table.ts';
import { LogOnce } from '../env/observe/log-once.ts';
import { Checkpointer } from './table/checkpointer.ts';
import type { Store } from './table/store.ts';
import { VacuumScheduler } from './table/vacuum-scheduler.ts';
import { TableHealth } from './table/table-health.ts';
import { Scrubber } from './wal/scrubber.ts';
import type { LogNeeds } from './wal/retention.ts';
import { Wal } from './wal/wal.ts';
import type { Current } from './directory/data-directory.ts';
import type { CachedRows, HotReads } from './hot-reads.ts';
import type { NodeOptions } from '../node/node-options.ts';

export interface EngineOptions {
  readonly node: NodeOptions;
  readonly current: Current;
  readonly time: ClusterTime;
  readonly logNeeds: () => LogNeeds;
  /** Room on the disk, where log that somebody needs may have to go for want of it. */
  readonly freeBytes: () => Promise<number>;
  /** What is here may be nowhere else, and wait to be set aside: nothing of the log is removed then. */
  readonly keepsLog: () => boolean;
  /** The node ends: what it has not replayed by then, the next start replays. */
  readonly isEnding: () => boolean;
  /** Log or store can't be trusted any more: the node must stop. */
  readonly onFailed: (error: unknown) => void;
  /** The table has what it lacked, or some of it. */
  readonly onApplied: () => void;
  /** The table is in another file. */
  readonly onTableMoved: () => Promise<void>;
}

const RETENTION_INTERVAL_MS = 60_000;
/**
 * What a running node may have shown that the store lacked: the last group begins below the bound, and is
 * shown whole.
 */
const REPLAYED_BYTES_MAX = LIMITS.unappliedBytesMax + LIMITS.batchBytesMax + LIMITS.framePayloadBytesMax;

export class Engine implements HotReads {
  readonly clusterId: string;
  readonly wal: Wal;
  readonly store: Store;
  readonly table: VisibleTable;
  readonly committer: Committer;
  readonly diskRoom: DiskRoom;
  readonly tableHealth: TableHealth;
  readonly #options: EngineOptions;
  readonly #checkpointer: Checkpointer;
  readonly #renewer: VacuumScheduler;
  readonly #scrubber: Scrubber;
  readonly #roomTrouble: LogOnce;
  #retentionTimer: Timer | undefined;
  #retaining: Promise<void> | undefined;
  #isClosed = false;

  private constructor(options: EngineOptions, store: Store, wal: Wal) {
    const { environment, logger, metrics, checkpointOperations, checkpointIntervalMs } = options.node;
    this.#options = options;
    this.#roomTrouble = new LogOnce(logger, 'can not tell how much room the disk has');
    this.clusterId = options.current.clusterId;
    this.store = store;
    this.wal = wal;
    this.table = new VisibleTable({
      store,
      cacheBytes: options.node.cacheBytes,
      clock: environment.clock,
      time: options.time,
      logger,
      metrics,
      onApplied: () => {
        this.#checkpointer.noteApplied();
        this.tableHealth.noteApplied();
        options.onApplied();
      },
      onFailed: options.onFailed,
    });
    this.#checkpointer = new Checkpointer({
      store,
      clock: environment.clock,
      logger,
      metrics,
      checkpointedLsn: wal.checkpointedLsn,
      uncheckpointedBytes: () => wal.bytesAfter(wal.checkpointedLsn),
      freeBytes: this.#freeBytes,
      operations: checkpointOperations,
      intervalMs: checkpointIntervalMs,
      onCheckpointed: (point) => this.#checkpointed(point),
      onFailed: options.onFailed,
    });
    this.#renewer = new VacuumScheduler({
      store,
      clock: environment.clock,
      logger,
      freeBytes: this.#freeBytes,
      onMoved: options.onTableMoved,
    });
    this.committer = new Committer({
      wal,
      table: this.table,
      metrics,
      checkpointRoom: () => this.#checkpointer.room(),
      onPoisoned: options.onFailed,
      // Of the log itself something may go.
      onDiskFull: () => this.#retain(),
    });
    this.diskRoom = new DiskRoom({
      store,
      table: this.table,
      freeBytes: this.#freeBytes,
      onShort: () => this.#retain(),
    });
    const { scrubIntervalMs } = options.node;
    this.#scrubber = new Scrubber({
      wal,
      disk: environment.disk,
      clock: environment.clock,
      logger,
      intervalMs: scrubIntervalMs,
      onFailed: options.onFailed,
    });
    this.tableHealth = new TableHealth({
      store,
      clock: environment.clock,
      logger,
      scrubIntervalMs,
      history: () => wal.history,
    });
  }

  /**
   * Opens what CURRENT names: store first, since it says from where the log is needed; then the log;
   * then whatever the log has beyond the store becomes visible again.
   * @throws ShiplogError `log-damaged`, `store-failed`, `data-directory-invalid`.
   */
  static async open(options: EngineOptions): Promise<Engine> {
    const { environment, logger, metrics, segmentBytes, stores } = options.node;
    const { generation, clusterId, base } = options.current;
    const store = await stores.open(generation.databasePath);
    let wal: Wal | undefined;
    let engine: Engine | undefined;
    try {
      // What the store holds shall not need the log: frames up to there are not read again. A
      // reader or a full disk can be in the way; then the log keeps what it has until the next checkpoint.
      const checkpointed = await store.checkpoint().catch((error: unknown) => {
        if (!isDiskFull(error)) throw error;
        return undefined;
      });
      wal = await Wal.open({
        disk: environment.disk,
        clock: environment.clock,
        random: environment.random,
        logger,
        metrics,
        directory: generation.walDirectory,
        clusterId,
        base,
        applied: store.applied,
        checkpointedLsn: checkpointed?.lsn ?? base.lsn,
        segmentBytes,
      });
      engine = new Engine(options, store, wal);
      await engine.#replay();
      engine.#retainAfter(RETENTION_INTERVAL_MS);
      return engine;
    } catch (error) {
      // What led here is the error that matters, whatever closing says to it.
      if (engine !== undefined) await engine.close().catch(() => {});
      else await wal?.close().catch(() => {});
      await store.close();
      throw error;
    }
  }

  async #replay(): Promise<void> {
    const fromLsn = this.store.applied.lsn;
    for await (const batch of this.wal.readBatches(fromLsn)) {
      await this.#roomToReplay();
      this.table.show([batch]);
    }
    // Whoever starts wants to know whether the store takes it.
    void this.table.appliedThrough(this.wal.end.lsn);
    if (this.wal.end.lsn > fromLsn) {
      this.#options.node.logger.info('replayed the log', {
        fromLsn: fromLsn + 1,
        throughLsn: this.wal.end.lsn,
      });
    }
  }

  /** Nobody is there yet who could be told that the disk is full: the start waits for space. */
  #roomToReplay(): Promise<void> {
    return retryWhileDiskFull({
      clock: this.#options.node.environment.clock,
      attempt: async () => {
        if (this.#options.isEnding()) throw new ShiplogError('stopping', 'this node is stopping');
        await this.table.room(REPLAYED_BYTES_MAX);
      },
      // The log that is kept for others may be what has filled it.
      onDiskFull: () => this.#removeOldLog(),
    });
  }

  get history(): EpochHistory {
    return this.wal.history;
  }

  get rows(): CachedRows {
    return this.table.cachedRows;
  }

  get visibleLsn(): number {
    return this.table.visible.lsn;
  }

  noteRead(): void {
    this.#options.node.metrics.readsServed.increment();
  }

  #checkpointed(point: LogPoint): void {
    this.wal.setCheckpointed(point);
    this.#retain();
  }

  /** Where nobody can tell, there is no reason to do without anything. */
  readonly #freeBytes = async (): Promise<number> => {
    try {
      const freeBytes = await this.#options.freeBytes();
      this.#roomTrouble.end();
      return freeBytes;
    } catch (error) {
      this.#roomTrouble.note(error);
      return Infinity;
    }
  };

  #retain(): void {
    if (!this.#options.keepsLog()) this.#removeOldLog();
  }

  #removeOldLog(): void {
    if (this.#retaining !== undefined || this.#isClosed) return;
    this.#retaining = this.wal
      .removeOldSegments(this.#options.node.retention, this.#options.logNeeds(), this.#freeBytes)
      .then(() => {}, this.#options.onFailed)
      .finally(() => {
        this.#retaining = undefined;
      });
  }

  #retainAfter(delayMs: number): void {
    this.#retentionTimer = this.#options.node.environment.clock.setTimer(delayMs, () => {
      this.#retain();
      if (!this.#isClosed) this.#retainAfter(RETENTION_INTERVAL_MS);
    });
  }

  /** Turns away who waits for room: nothing of theirs is written, and what they wait for may never come. */
  beginClose(): void {
    this.#isClosed = true;
    this.table.beginStop();
    this.#checkpointer.beginStop();
  }

  /** Nothing may be committing. What the store still lacks then is replayed at the next start. */
  async close(): Promise<void> {
    this.beginClose();
    this.#retentionTimer?.cancel();
    await endInTurn([
      () => this.#retaining,
      () => this.#scrubber.stop(),
      () => this.#renewer.stop(),
      () => this.tableHealth.stop(),
      () => this.table.stop(),
      () => this.table.applyRest(),
      () => this.#checkpointer.stop(),
      () => this.wal.close(),
      () => this.store.close({ isProcessEnding: this.#options.isEnding() }),
    ]);
  }
}
