/**
 * Decides when to vacuum, which means rebuilding the database file with SQLite's auto-vacuum turned on (see
 * `sqlite/table-vacuum`). Only files from earlier releases need this, because they do not shrink after
 * deletes. A vacuum starts once a tenth of the file is unused and the disk has room for a copy.
 */
import { messageOf } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Store } from './store.ts';

export interface VacuumSchedulerOptions {
  readonly store: Pick<Store, 'givesSpaceBack' | 'sizeBytes' | 'unusedBytes' | 'vacuum'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Returns the free disk space. */
  readonly freeBytes: () => Promise<number>;
  /** Called after the vacuum has replaced the database file. */
  readonly onMoved: () => Promise<void>;
}

const CHECK_INTERVAL_MS = 5_000;
const RETRY_INTERVAL_MS = 10 * 60_000;
/**
 * The pause after each vacuum step. A step takes a few milliseconds, so a vacuum uses at most about half of
 * one processor.
 */
const PAUSE_MS = 10;
const UNUSED_SHARE_MIN = 1 / 10;
/** A vacuum starts only if its copy of the table would leave this much disk space free for the log. */
const FREE_BYTES_MARGIN = 64 * MIB;

export class VacuumScheduler {
  readonly #options: VacuumSchedulerOptions;
  readonly #stopping = new AbortController();
  readonly #running: Promise<void>;

  constructor(options: VacuumSchedulerOptions) {
    this.#options = options;
    // A database file that already shrinks after deletes never needs a vacuum. `#run` rejects only when the
    // scheduler is stopped, so ignore the rejection.
    this.#running = options.store.givesSpaceBack ? Promise.resolve() : this.#run().catch(() => {});
  }

  async #run(): Promise<void> {
    const { store, clock, logger } = this.#options;
    const { signal } = this.#stopping;
    for (let delayMs = CHECK_INTERVAL_MS; !store.givesSpaceBack;) {
      await sleep(clock, delayMs, signal);
      delayMs = CHECK_INTERVAL_MS;
      if (!(await this.#isWorthwhile())) continue;
      try {
        await this.#vacuum();
      } catch (error) {
        signal.throwIfAborted();
        logger.warn('the table could not move into a file that gives space back; trying again', {
          retryMs: RETRY_INTERVAL_MS,
          reason: messageOf(error),
        });
        delayMs = RETRY_INTERVAL_MS;
      }
    }
  }

  async #isWorthwhile(): Promise<boolean> {
    const { store, freeBytes } = this.#options;
    const [usedBytes, unusedBytes] = [store.sizeBytes(), store.unusedBytes()];
    return (
      unusedBytes > (usedBytes + unusedBytes) * UNUSED_SHARE_MIN &&
      (await freeBytes()) > usedBytes + FREE_BYTES_MARGIN
    );
  }

  async #vacuum(): Promise<void> {
    const { store, clock, logger, onMoved } = this.#options;
    const unusedBytes = store.unusedBytes();
    logger.info('the table moves into a file that gives the space of deleted rows back', {
      sizeBytes: store.sizeBytes(),
      unusedBytes,
    });
    while (await store.vacuum()) await sleep(clock, PAUSE_MS, this.#stopping.signal);
    await onMoved();
    logger.info('the table has moved', { sizeBytes: store.sizeBytes(), freedBytes: unusedBytes });
  }

  /** Stops the scheduler, and waits for the running vacuum step, if any. */
  async stop(): Promise<void> {
    this.#stopping.abort(new Error('the vacuum scheduler was stopped'));
    await this.#running;
  }
}
