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

/** Prefetching begins when the average read takes longer than `COLD_MS`, and ends below `WARM_MS`. */
const COLD_MS = 0.06;
const WARM_MS = 0.025;
/**
 * One read enters the average read time with at most this duration. A longer one may only mean that the
 * thread was preempted, not that it waited for the disk.
 */
const SAMPLE_MS_MAX = 0.5;
/** The moving average of the read time covers about this many reads. */
const AVERAGED_READS = 32;

export class ColdReads {
  readonly #options: ColdReadsOptions;
  #averageMs = 0;
  #isCold = false;
  /** The keys requested in this turn of the event loop. They go to the prefetch thread in one call. */
  #next: { readonly keys: string[]; readonly done: Promise<void> } | undefined;

  constructor(options: ColdReadsOptions) {
    this.#options = options;
  }

  /**
   * Records the duration of a read on the main thread. It is ignored while prefetching is on, because
   * prefetched rows are always fast to read.
   */
  noteRead(durationMs: number): void {
    if (!this.#isCold) this.#addSamples(durationMs, 1);
  }

  /**
   * Loads the keys' rows into memory in a worker thread, or returns undefined if reads are fast anyway. The
   * promise never rejects: the read that follows reports any error.
   */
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
    // If the prefetch thread fails, record a duration of 0. The average then falls, and prefetching soon
    // ends.
    const durationMs = await this.#options.readInThread(keys).catch(() => 0);
    this.#addSamples(durationMs / keys.length, keys.length);
  }

  #addSamples(msPerRead: number, count: number): void {
    const weight = Math.min(1, count / AVERAGED_READS);
    this.#averageMs += weight * (Math.min(msPerRead, SAMPLE_MS_MAX) - this.#averageMs);
    this.#isCold = this.#averageMs > (this.#isCold ? WARM_MS : COLD_MS);
  }
}
