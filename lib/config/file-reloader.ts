/**
 * Reports a file's content whenever it changes.
 *
 * The reloader reads the file whenever the file watcher (chokidar) signals a change. The watcher can miss
 * changes, so the file is also read after ten quiet seconds.
 *
 * An editor may save a file in several steps. So the reloader reads until it gets the same content twice in a
 * row. The watcher's `awaitWriteFinish` won't do: it lets the first and the periodic reads see half a file.
 */
import { basename, dirname, resolve } from 'node:path';
import { type FSWatcher, watch } from 'chokidar';
import { type Clock, type Timer, sleep } from '../env/time/clock.ts';
import type { Disk } from '../env/disk/disk.ts';
import { readConfigFile } from './config-file.ts';

export interface FileReloaderOptions {
  readonly clock: Clock;
  readonly disk: Disk;
  readonly file: string;
  /** The reloader calls this with the initial content, and again after each change. */
  readonly onReading: (reading: Reading) => void;
}

/** The file's content, or the error that prevented reading it. */
export type Reading = { readonly text: string } | { readonly error: Error };

const SETTLE_MS = 100;
const REREAD_INTERVAL_MS = 10_000;
/** If the file keeps changing, the reloader accepts its content after this many reads. */
const READINGS_MAX = 20;

export class FileReloader {
  readonly #options: FileReloaderOptions;
  readonly #watcher: FSWatcher;
  readonly #stopped = new AbortController();
  #lastReported: Reading | undefined;
  #reading: Promise<void> | undefined;
  #hintedMeanwhile = false;
  #timer: Timer | undefined;

  /** Watches the file's directory. A watch on the file itself would be lost if a rename replaced the file. */
  constructor(options: FileReloaderOptions) {
    this.#options = options;
    const directory = dirname(resolve(options.file));
    const name = basename(options.file);
    this.#watcher = watch(directory, {
      depth: 0,
      persistent: false,
      // Ask for an event as soon as the watcher starts. The file may have changed since it was first loaded.
      ignoreInitial: false,
      ignored: (path) => path !== directory && basename(path) !== name,
    });
    this.#watcher.on('all', () => this.#hint());
    // If the watcher fails, for example for lack of inotify watches, the periodic reads still find changes.
    this.#watcher.on('error', () => this.#hint());
    this.#hint();
  }

  /** Reads the file now, and reports its content even if it is unchanged. Resolves after the report. */
  async reload(): Promise<void> {
    this.#lastReported = undefined;
    this.#hint();
    await this.#reading;
    // If a check was under way, the one that this call asked for has only begun now.
    await this.#reading;
  }

  async close(): Promise<void> {
    this.#stopped.abort(new Error('the reloader was closed'));
    this.#timer?.cancel();
    await this.#watcher.close();
    await this.#reading;
  }

  #hint(): void {
    if (this.#stopped.signal.aborted) return;
    if (this.#reading !== undefined) {
      this.#hintedMeanwhile = true;
      return;
    }
    this.#timer?.cancel();
    this.#reading = this.#check().finally(() => {
      this.#reading = undefined;
      if (this.#stopped.signal.aborted) return;
      if (this.#hintedMeanwhile) {
        this.#hintedMeanwhile = false;
        this.#hint();
      } else {
        this.#timer = this.#options.clock.setTimer(REREAD_INTERVAL_MS, () => this.#hint());
      }
    });
  }

  async #check(): Promise<void> {
    // Skip the check if the file is a pipe. The node consumed its content at start-up, and can't read it
    // again.
    if (await this.#options.disk.isStream(this.#options.file)) return;
    const reading = await this.#settledReading();
    if (
      this.#stopped.signal.aborted ||
      reading === undefined ||
      (this.#lastReported !== undefined && isSame(reading, this.#lastReported))
    ) {
      return;
    }
    this.#lastReported = reading;
    this.#options.onReading(reading);
  }

  /**
   * Reads the file until two reads in a row give the same content, so that a half-saved file is not used.
   * Returns undefined if the reloader is closed meanwhile.
   */
  async #settledReading(): Promise<Reading | undefined> {
    let last = await this.#read();
    for (let count = 1; count < READINGS_MAX; count += 1) {
      try {
        await sleep(this.#options.clock, SETTLE_MS, this.#stopped.signal);
      } catch {
        return undefined;
      }
      const next = await this.#read();
      if (isSame(next, last)) return next;
      last = next;
    }
    return last;
  }

  async #read(): Promise<Reading> {
    try {
      return { text: await readConfigFile(this.#options.disk, this.#options.file) };
    } catch (error) {
      return { error: error as Error };
    }
  }
}

function isSame(one: Reading, other: Reading): boolean {
  if ('error' in one) return 'error' in other && one.error.message === other.error.message;
  return 'text' in other && one.text === other.text;
}
