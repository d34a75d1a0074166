/**
 * Syncs SQLite's files repeatedly during a long transaction or checkpoint. Otherwise one sync at the end
 * would write hundreds of megabytes, and delay the syncs of Shiplog's log.
 *
 * Durability does not depend on these early syncs, so their errors are ignored. SQLite still learns of a
 * failed write, because Linux reports it to every descriptor of the file.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { type Clock, sleep } from '../../env/time/clock.ts';

/**
 * Background syncing starts once a transaction or checkpoint has run this long. Shorter work writes so little
 * that syncing it all at the end does not hold up the log.
 */
const BEGIN_AFTER_MS = 100;
const PAUSE_MS = 20;

export class EarlyFlush {
  readonly #path: string;
  readonly #clock: Clock;
  /**
   * The descriptor for syncing the database file. It must stay open until `close`, because closing any
   * descriptor of that file drops SQLite's POSIX locks.
   *
   * No descriptor is kept for SQLite's WAL. That file has no locks, and it may be replaced between syncs.
   */
  #databaseFile: Promise<FileHandle | undefined> | undefined;
  #workCount = 0;
  #isFlushing = false;

  constructor(path: string, clock: Clock) {
    this.#path = path;
    this.#clock = clock;
  }

  /** Syncs the database file and SQLite's WAL repeatedly until `work` settles, and returns its result. */
  async during<Result>(work: Promise<Result>): Promise<Result> {
    this.#workCount += 1;
    const timer = this.#clock.setTimer(BEGIN_AFTER_MS, () => {
      if (!this.#isFlushing) void this.#flushWhileWorking();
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

  /** Closes the database file if a vacuum has replaced it, so that the disk gets its space back. */
  async closeIfReplaced(): Promise<void> {
    const stats = await (await this.#databaseFile)?.stat().catch(() => undefined);
    if (stats?.nlink === 0) await this.close();
  }

  async #flushWhileWorking(): Promise<void> {
    this.#isFlushing = true;
    while (this.#workCount > 0) {
      await Promise.allSettled([this.#flushDatabase(), this.#flushWal()]);
      await sleep(this.#clock, PAUSE_MS);
    }
    this.#isFlushing = false;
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
