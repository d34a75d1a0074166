/**
 * Sends SQLite's writes to the disk while a long transaction or checkpoint is still making them. Otherwise
 * hundreds of megabytes would go out in one sync at the end, and the log's own syncs would wait behind them.
 *
 * Durability does not depend on these syncs. Their errors are ignored, because Linux reports a failed write
 * to every descriptor of the file, and so to SQLite, too.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { type Clock, sleep } from '../../env/time/clock.ts';

/**
 * Background syncing starts only after a transaction or checkpoint has run this long. A shorter one writes
 * too little to delay the log's syncs.
 */
const BEGIN_AFTER_MS = 100;
const PAUSE_MS = 20;

export class EarlyFlush {
  readonly #path: string;
  readonly #clock: Clock;
  /**
   * The descriptor for syncing the database file. It stays open until `close`, because closing any descriptor
   * of that file would drop SQLite's POSIX locks. SQLite's WAL has no locks and may be replaced, so it is
   * opened anew for each sync.
   */
  #databaseFile: Promise<FileHandle | undefined> | undefined;
  #workCount = 0;
  #flushing: Promise<void> | undefined;

  constructor(path: string, clock: Clock) {
    this.#path = path;
    this.#clock = clock;
  }

  /** Syncs the database file and SQLite's WAL repeatedly until `work` settles, and returns its result. */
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

  /**
   * Closes the descriptor of the database file. Call it only after all SQLite connections to that file are
   * closed, because it drops their POSIX locks.
   */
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
