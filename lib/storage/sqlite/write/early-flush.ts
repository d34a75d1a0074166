/**
 * Syncs SQLite's files repeatedly during a long transaction, checkpoint or copy. Otherwise one sync at the
 * end would write hundreds of megabytes, and delay the syncs of Shiplog's log.
 *
 * These syncs only spread the disk writes over time, so a file that can't be opened is skipped. A sync that
 * fails with an I/O error is fatal, though, because the kernel may have dropped the unwritten pages.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { type Clock, sleep } from '../../../env/time/clock.ts';

/** Work that ends sooner writes little, so a single sync at its end does not delay Shiplog's log. */
const BEGIN_AFTER_MS = 100;
const PAUSE_MS = 20;

export class EarlyFlush {
  readonly #path: string;
  readonly #clock: Clock;
  /**
   * This must stay open until `close`, because closing any descriptor of a file drops SQLite's POSIX locks on
   * it. SQLite's WAL has no locks and may be replaced between syncs, so its descriptor is not kept.
   */
  #databaseFile: Promise<FileHandle | undefined> | undefined;
  #workCount = 0;
  #isFlushing = false;
  #ioError: Error | undefined;

  constructor(path: string, clock: Clock) {
    this.#path = path;
    this.#clock = clock;
  }

  /** Syncs the database file and SQLite's WAL repeatedly until `work` ends. */
  async during<Result>(work: Promise<Result>): Promise<Result> {
    this.#workCount += 1;
    const timer = this.#clock.setTimer(BEGIN_AFTER_MS, () => {
      if (!this.#isFlushing) void this.#flushWhileWorking();
    });
    try {
      const result = await work;
      if (this.#ioError !== undefined) throw this.#ioError;
      return result;
    } finally {
      timer.cancel();
      this.#workCount -= 1;
    }
  }

  /** Call this only after all SQLite connections to the file are closed: see `#databaseFile`. */
  async close(): Promise<void> {
    const databaseFile = this.#databaseFile;
    this.#databaseFile = undefined;
    await (await databaseFile)?.close().catch(() => {});
  }

  async #flushWhileWorking(): Promise<void> {
    this.#isFlushing = true;
    while (this.#workCount > 0) {
      const noteError = (error: NodeJS.ErrnoException): void => {
        if (error.code === 'EIO' && error.syscall === 'fdatasync') this.#ioError ??= error;
      };
      await Promise.all([this.#flushDatabase().catch(noteError), this.#flushWal().catch(noteError)]);
      await sleep(this.#clock, PAUSE_MS);
    }
    this.#isFlushing = false;
  }

  async #flushDatabase(): Promise<void> {
    // A copy's file may not exist yet, so the next flush tries again.
    this.#databaseFile ??= open(this.#path, 'r').catch(() => (this.#databaseFile = undefined));
    await (await this.#databaseFile)?.datasync();
  }

  async #flushWal(): Promise<void> {
    await using wal = await open(`${this.#path}-wal`, 'r');
    await wal.datasync();
  }
}
