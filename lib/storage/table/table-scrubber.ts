/**
 * Reads the whole table again and again, slowly, for as long as the node runs: rows that somebody else has
 * changed, or a disk, are found while there are still nodes to reseed from. The first pass begins the rolling
 * digest.
 */
import { type Clock, sleep } from '../../env/time/clock.ts';
import type { RowsCheck, Store } from './store.ts';

export interface TableScrubberOptions {
  readonly store: Pick<Store, 'checkRows'>;
  readonly clock: Clock;
  /** From the end of one pass to the beginning of the next; 0 = only when asked. */
  readonly intervalMs: number;
  readonly onChecked: (check: RowsCheck) => void;
  /** The table can't be read to its end. */
  readonly onUnreadable: (error: unknown) => void;
}

/** A node that has just started has other things to do. */
const FIRST_DELAY_MS = 1_000;
/**
 * After each slice of some thousand rows, which take a few milliseconds: a fifth of a processor, if it is
 * free.
 */
const PAUSE_MS = 20;

export class TableScrubber {
  readonly #options: TableScrubberOptions;
  readonly #stopping = new AbortController();
  readonly #running: Promise<void>;
  /** The pass under way, or the last one. */
  #pass: Promise<unknown> = Promise.resolve();
  /** The one that begins when that has come to its end. */
  #nextPass: Promise<RowsCheck> | undefined;
  /** Those who wait for a pass. */
  #askedCount = 0;

  constructor(options: TableScrubberOptions) {
    this.#options = options;
    // What went wrong was told, or the scrubber was stopped.
    this.#running = options.intervalMs === 0 ? Promise.resolve() : this.#run().catch(() => {});
  }

  /**
   * Resolves with what a pass has found that began after this call, and that took no rests.
   * @throws ShiplogError `store-failed`.
   */
  async check(): Promise<RowsCheck> {
    this.#askedCount += 1;
    try {
      const check = await this.#newPass();
      // The first one had nothing to hold the rows against.
      return check.isSound === null ? await this.#newPass() : check;
    } finally {
      this.#askedCount -= 1;
    }
  }

  async #run(): Promise<void> {
    const { clock, intervalMs } = this.#options;
    for (let delayMs = FIRST_DELAY_MS; ; delayMs = intervalMs) {
      await sleep(clock, delayMs, this.#stopping.signal);
      await this.#newPass().catch(() => {});
    }
  }

  #newPass(): Promise<RowsCheck> {
    this.#nextPass ??= this.#pass
      .catch(() => {})
      .then(() => {
        this.#pass = this.#nextPass!;
        this.#nextPass = undefined;
        return this.#readAll();
      });
    return this.#nextPass;
  }

  async #readAll(): Promise<RowsCheck> {
    const { store, clock, onChecked, onUnreadable } = this.#options;
    const { signal } = this.#stopping;
    try {
      for (;;) {
        signal.throwIfAborted();
        const check = await store.checkRows();
        if (check !== undefined) {
          onChecked(check);
          return check;
        }
        if (this.#askedCount === 0) await sleep(clock, PAUSE_MS, signal);
      }
    } catch (error) {
      if (!signal.aborted) onUnreadable(error);
      throw error;
    }
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new Error('the scrubber was stopped'));
    await this.#running;
    await this.#pass.catch(() => {});
  }
}
