/**
 * Sends SQLite's writes to the disk while a long transaction or checkpoint is still making them. Otherwise
 * hundreds of megabytes would go out in one sync at the end, and the log's own syncs would wait behind them.
 *
 * Durability does not depend on these syncs. Their errors are ignored, because Linux reports a failed write
 * to every descriptor of the file, and so to SQLite, too.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { type Clock, sleep } from '../../env/time/clock.ts';

/** Work that ends sooner than this has written too little to matter. */
const BEGIN_AFTER_MS = 100;
const PAUSE_MS = 20;

export class EarlyFlush {
  readonly #path: string;
  readonly #clock: Clock;
  /**
   * The database file stays open until `close`. Closing any descriptor of it would drop SQLite's POSIX locks.
   * The WAL has no locks, and may be replaced, so it is opened for each sync.
   */
  #databaseFile: Promise<FileHandle | undefined> | undefined;
  #workCount = 0;
  #flushing: Promise<void> | undefined;

  constructor(path: string, clock: Clock) {
    this.#path = path;
    this.#clock = clock;
  }

  /** Flushes both files again and again until `work` settles, and returns its result. */
  async during<Result>(work: Promise<Result>): Promise<Result> {
    this.#workCount += 1;
    const timer = this.#clock.setTimer(BEGIN_AFTER_MS, () => {
      this.#flushing ??= this.#flushWhileWorking();
    });
    try {
      return await work;
    } finally {
      timer.cancel();
      this.#workCount -= 1;
    }
  }

  /** Call this only when no SQLite connection uses the file that was at the path any longer. */
  async close(): Promise<void> {
    const databaseFile = this.#databaseFile;
    this.#databaseFile = undefined;
    await (await databaseFile)?.close().catch(() => {});
  }

  async #flushWhileWorking(): Promise<void> {
    while (this.#workCount > 0) {
      await Promise.allSettled([this.#flushDatabase(), this.#flushWal()]);
      await sleep(this.#clock, PAUSE_MS);
    }
    this.#flushing = undefined;
  }

  async #flushDatabase(): Promise<void> {
    this.#databaseFile ??= open(this.#path, 'r').catch(() => undefined);
    await (await this.#databaseFile)?.datasync();
  }

  async #flushWal(): Promise<void> {
    await using wal = await open(`${this.#path}-wal`, 'r');
    await wal.datasync();
  }
}
