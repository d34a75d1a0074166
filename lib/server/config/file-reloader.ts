/**
 * Notices what a file says, again whenever it says something else.
 *
 * chokidar is a hint only: it misses events and doubles them, and editors replace files in several
 * steps. So every hint, and every ten seconds without one, leads to the same thing: read the file
 * until two readings agree, and compare its content with the one that was told last.
 */
import { basename, dirname, resolve } from 'node:path';
import { type FSWatcher, watch } from 'chokidar';
import { type Clock, type Timer, sleep } from '../../env/time/clock.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { readConfigFile } from './config-file.ts';

export interface FileReloaderOptions {
  readonly clock: Clock;
  readonly disk: Disk;
  readonly file: string;
  /** Called for the content that it begins with, and for each other one. */
  readonly onReading: (reading: Reading) => void;
}

/** The content, or why there is none. */
export type Reading = { readonly text: string } | { readonly error: Error };

const SETTLE_MS = 100;
const REREAD_INTERVAL_MS = 10_000;
/** A file that is never the same twice in a row is judged as it is after this many readings. */
const READINGS_MAX = 20;

export class FileReloader {
  readonly #options: FileReloaderOptions;
  readonly #watcher: FSWatcher;
  readonly #stopped = new AbortController();
  #lastTold: Reading | undefined;
  #reading: Promise<void> | undefined;
  #hintedMeanwhile = false;
  #timer: Timer | undefined;

  /** Watches the directory: a file that is replaced by a rename is another file. */
  constructor(options: FileReloaderOptions) {
    this.#options = options;
    const directory = dirname(resolve(options.file));
    const name = basename(options.file);
    this.#watcher = watch(directory, {
      depth: 0,
      persistent: false,
      // Without an event for what is there already, a change between load and watch would be missed.
      ignoreInitial: false,
      ignored: (path) => path !== directory && basename(path) !== name,
    });
    this.#watcher.on('all', () => this.#hint());
    // Too few inotify watches, for example: the slow way remains.
    this.#watcher.on('error', () => this.#hint());
    this.#hint();
  }

  /** Reads the file now, and tells what it says even if that is nothing new. */
  reload(): void {
    this.#lastTold = undefined;
    this.#hint();
  }

  async close(): Promise<void> {
    this.#stopped.abort(new Error('the watch was closed'));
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
    this.#reading = this.#look().finally(() => {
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

  async #look(): Promise<void> {
    // It was read when the node started, and has nothing more to say.
    if (await this.#options.disk.isStream(this.#options.file)) return;
    const reading = await this.#settledReading();
    if (
      this.#stopped.signal.aborted ||
      reading === undefined ||
      (this.#lastTold !== undefined && isSame(reading, this.#lastTold))
    ) {
      return;
    }
    this.#lastTold = reading;
    this.#options.onReading(reading);
  }

  /** The file once it holds still; undefined when the watch was closed meanwhile. */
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
