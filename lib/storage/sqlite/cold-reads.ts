/**
 * Keeps reads that wait for the disk off the event loop. The main thread reads a row in a few microseconds if
 * the system has its pages in memory. While reads take much longer, a worker thread reads each row first. Its
 * result is thrown away: it only brings the pages into memory, so it has no effect on what a read sees.
 */
import type { Clock } from '../../env/time/clock.ts';

export interface ColdReadsOptions {
  readonly clock: Pick<Clock, 'defer'>;
  /** Reads the rows in a worker thread, and resolves with the milliseconds that it took there. */
  readonly readInThread: (keys: readonly string[]) => Promise<number>;
}

/** Prefetching begins when reads take longer than the first average, and ends below the second. */
const COLD_MS = 0.06;
const WARM_MS = 0.025;
/** A single read counts for no more than this, since the thread may just have lost its processor. */
const SAMPLE_MS_MAX = 0.5;
/** The moving average reflects about this many reads. */
const AVERAGED_READS = 32;

export class ColdReads {
  readonly #options: ColdReadsOptions;
  #averageMs = 0;
  #isCold = false;
  /** The keys of this turn of the event loop, which go to the thread together. */
  #next: { readonly keys: string[]; readonly done: Promise<void> } | undefined;

  constructor(options: ColdReadsOptions) {
    this.#options = options;
  }

  /** Records the duration of a read on the main thread. A read of prefetched pages says nothing. */
  noteRead(durationMs: number): void {
    if (!this.#isCold) this.#addSamples(durationMs, 1);
  }

  /** Returns undefined while reads are fast. The promise never rejects: the read itself reports any error. */
  prefetch(keys: readonly string[]): Promise<void> | undefined {
    if (!this.#isCold) return undefined;
    if (this.#next === undefined) {
      const collected: string[] = [];
      const turnEnded = new Promise<void>((resolve) => this.#options.clock.defer(resolve));
      this.#next = { keys: collected, done: turnEnded.then(() => this.#read(collected)) };
    }
    this.#next.keys.push(...keys);
    return this.#next.done;
  }

  async #read(keys: readonly string[]): Promise<void> {
    this.#next = undefined;
    // If the thread fails, its reads count as fast, so that the main thread soon reads by itself again.
    const durationMs = await this.#options.readInThread(keys).catch(() => 0);
    this.#addSamples(durationMs / keys.length, keys.length);
  }

  #addSamples(msPerRead: number, count: number): void {
    const weight = Math.min(1, count / AVERAGED_READS);
    this.#averageMs += weight * (Math.min(msPerRead, SAMPLE_MS_MAX) - this.#averageMs);
    this.#isCold = this.#averageMs > (this.#isCold ? WARM_MS : COLD_MS);
  }
}
