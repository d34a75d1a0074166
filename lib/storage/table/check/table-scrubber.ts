/**
 * Scans the whole table slowly and repeatedly, to find rows that another program or the disk has changed (see
 * rolling-digest.ts). Finding them early matters: the repair needs a node that is still healthy.
 *
 * The same scans fill the row cache. A scan that fills it does not pause.
 */
import { type Clock, sleep } from '../../../env/time/clock.ts';
import type { CacheFill } from '../cache/cache-fill.ts';
import type { RowsCheck, Store } from '../store.ts';

export interface TableScrubberOptions {
  readonly store: Pick<Store, 'checkRows'>;
  readonly cacheFill: CacheFill;
  readonly clock: Clock;
  /** The pause between two scans. With 0, the table is scanned only on request. */
  readonly intervalMs: number;
  readonly onChecked: (check: RowsCheck) => void;
  readonly onUnreadable: (error: unknown) => void;
}

/** The first scan waits this long, so that it does not compete with the node's start. */
const FIRST_DELAY_MS = 1_000;
/** This pause after every few thousand rows limits a scan to about a fifth of a processor. */
const PAUSE_MS = 20;

export class TableScrubber {
  readonly #options: TableScrubberOptions;
  readonly #stopping = new AbortController();
  readonly #running: Promise<void>;
  /** The running scan, or the last one. */
  #scan: Promise<unknown> = Promise.resolve();
  /** The scan that is queued to start when the running one ends. */
  #nextScan: Promise<RowsCheck> | undefined;
  /** The number of callers that wait in `check`. While there are any, scans do not pause. */
  #waiterCount = 0;
  #isScanDue = false;

  constructor(options: TableScrubberOptions) {
    this.#options = options;
    // The loop rejects only when the scrubber is stopped, so ignore that. Scan errors go to `onUnreadable`.
    this.#running = options.intervalMs === 0 ? Promise.resolve() : this.#run().catch(() => {});
  }

  /**
   * Resolves with the result of a scan that starts after this call and runs without pauses.
   * @throws ShiplogError `store-failed`.
   */
  async check(): Promise<RowsCheck> {
    this.#waiterCount += 1;
    try {
      const check = await this.#queueScan();
      // The first scan after a start has nothing to compare with.
      return check.isSound === null ? await this.#queueScan() : check;
    } finally {
      this.#waiterCount -= 1;
    }
  }

  /** Adds a scan to the regular ones, unless those are turned off. */
  scanSoon(): void {
    const { clock, intervalMs } = this.#options;
    if (intervalMs === 0 || this.#isScanDue) return;
    this.#isScanDue = true;
    sleep(clock, FIRST_DELAY_MS, this.#stopping.signal)
      .then(() => {
        this.#isScanDue = false;
        return this.#queueScan();
      })
      .catch(() => {});
  }

  async #run(): Promise<void> {
    const { clock, intervalMs } = this.#options;
    for (let delayMs = FIRST_DELAY_MS; ; delayMs = intervalMs) {
      await sleep(clock, delayMs, this.#stopping.signal);
      await this.#queueScan().catch(() => {});
    }
  }

  #queueScan(): Promise<RowsCheck> {
    this.#nextScan ??= this.#scan
      .catch(() => {})
      .then(() => {
        this.#scan = this.#nextScan!;
        this.#nextScan = undefined;
        return this.#readAll();
      });
    return this.#nextScan;
  }

  async #readAll(): Promise<RowsCheck> {
    const { store, cacheFill, clock, onChecked, onUnreadable } = this.#options;
    const { signal } = this.#stopping;
    cacheFill.beginScan();
    try {
      for (;;) {
        signal.throwIfAborted();
        const check = await store.checkRows(cacheFill.wantsRows ? (rows) => cacheFill.keep(rows) : undefined);
        if (check !== undefined) {
          cacheFill.endScan();
          onChecked(check);
          return check;
        }
        if (this.#waiterCount === 0 && !cacheFill.wantsRows) await sleep(clock, PAUSE_MS, signal);
      }
    } catch (error) {
      cacheFill.failScan();
      if (!signal.aborted) onUnreadable(error);
      throw error;
    }
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new Error('the scrubber was stopped'));
    await this.#running;
    await this.#scan.catch(() => {});
  }
}
