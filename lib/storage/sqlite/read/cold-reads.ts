/**
 * Keeps slow disk reads from blocking the event loop.
 *
 * The main thread reads a row in microseconds if the row's pages are in memory. When reads become much
 * slower, a worker thread reads each row first, just to load its pages. The main thread then reads the row as
 * usual, so this prefetching never changes a result.
 */
import type { MemoryScale } from '../../../env/memory-limit.ts';
import type { Clock } from '../../../env/time/clock.ts';

export interface ColdReadsOptions {
  readonly clock: Pick<Clock, 'defer'>;
  /** Default: 1. */
  readonly memoryScale?: MemoryScale;
  /** Reads the rows in one of the worker threads. Resolves with the time that it spent reading, in ms. */
  readonly readInThread: (keys: readonly string[], threadIndex: number) => Promise<number>;
}

/** Prefetching starts above an average read time of `COLD_MS`, and stops below `WARM_MS`. */
const COLD_MS = 0.06;
const WARM_MS = 0.025;
/** One very slow read should not start prefetching: the thread may just have been waiting for a CPU. */
const SAMPLE_MS_MAX = 0.5;
/** The moving average of the read time covers about this many reads. */
const AVERAGED_READS = 32;
/** A disk serves several reads at once. Each thread costs memory, so it starts only when the others are busy. */
const THREADS_MAX = 4;
const KEYS_PER_CALL = 8;

export class ColdReads {
  readonly #options: ColdReadsOptions;
  #averageMs = 0;
  #isCold = false;
  /** How many keys each thread still has to read. A thread is added once the last one has answered. */
  readonly #backlogs = [0];
  /** The latest keys of this turn of the event loop. They go to a thread in one call. */
  #next: { readonly keys: string[]; readonly done: Promise<void> } | undefined;

  constructor(options: ColdReadsOptions) {
    this.#options = options;
  }

  /**
   * Ignores the main thread's reads during prefetching: they are all fast, and say nothing about the disk.
   */
  noteRead(durationMs: number): void {
    if (!this.#isCold) this.#addSamples(durationMs, 1);
  }

  get isCold(): boolean {
    return this.#isCold;
  }

  /** Loads the keys' rows into memory in a worker thread. It never rejects: the read that follows reports any error. */
  prefetch(keys: readonly string[]): Promise<void> {
    if (this.#next === undefined || this.#next.keys.length >= KEYS_PER_CALL) {
      const collected: string[] = [];
      const turnEnded = new Promise<void>((resolve) => this.#options.clock.defer(resolve));
      this.#next = { keys: collected, done: turnEnded.then(() => this.#read(collected)) };
    }
    this.#next.keys.push(...keys);
    return this.#next.done;
  }

  async #read(keys: readonly string[]): Promise<void> {
    this.#next = undefined;
    const backlogs = this.#backlogs;
    // The first thread with room gets the keys. If all are busy, the one with the shortest backlog does.
    const backlogMax = Math.max(KEYS_PER_CALL - 1, Math.min(...backlogs));
    const index = backlogs.findIndex((keyCount) => keyCount <= backlogMax);
    backlogs[index]! += keys.length;
    // A failure counts as 0 ms, so that prefetching turns off if it keeps failing.
    const durationMs = await this.#options.readInThread(keys, index).catch(() => 0);
    backlogs[index]! -= keys.length;
    const threadsMax = (this.#options.memoryScale ?? 1) < 1 ? THREADS_MAX / 2 : THREADS_MAX;
    if (index === backlogs.length - 1 && backlogs.length < threadsMax) backlogs.push(0);
    this.#addSamples(durationMs / keys.length, keys.length);
  }

  #addSamples(msPerRead: number, count: number): void {
    const weight = Math.min(1, count / AVERAGED_READS);
    this.#averageMs += weight * (Math.min(msPerRead, SAMPLE_MS_MAX) - this.#averageMs);
    this.#isCold = this.#averageMs > (this.#isCold ? WARM_MS : COLD_MS);
  }
}
