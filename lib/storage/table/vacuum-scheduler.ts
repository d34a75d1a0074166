/**
 * Tables that earlier releases made keep the space of deleted rows in their file. When that is a tenth of it,
 * and the disk has room for the rest once more, the table moves into a file that gives space back: see
 * `table-renewal`.
 */
import { messageOf } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Store } from './store.ts';

export interface VacuumSchedulerOptions {
  readonly store: Pick<Store, 'givesSpaceBack' | 'sizeBytes' | 'unusedBytes' | 'renew'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Room on the disk. */
  readonly freeBytes: () => Promise<number>;
  /** Called when the table is in another file. */
  readonly onMoved: () => Promise<void>;
}

const CHECK_INTERVAL_MS = 5_000;
const RETRY_INTERVAL_MS = 10 * 60_000;
/** After each step of some milliseconds: about half of a processor, if it is free. */
const PAUSE_MS = 10;
const UNUSED_SHARE_MIN = 1 / 10;
/** Left free beside the new file, for the log. */
const FREE_BYTES_MARGIN = 64 * MIB;

export class VacuumScheduler {
  readonly #options: VacuumSchedulerOptions;
  readonly #stopping = new AbortController();
  readonly #running: Promise<void>;

  constructor(options: VacuumSchedulerOptions) {
    this.#options = options;
    // It was stopped.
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
        await this.#renew();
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

  async #renew(): Promise<void> {
    const { store, clock, logger, onMoved } = this.#options;
    const unusedBytes = store.unusedBytes();
    logger.info('the table moves into a file that gives the space of deleted rows back', {
      sizeBytes: store.sizeBytes(),
      unusedBytes,
    });
    while (await store.renew()) await sleep(clock, PAUSE_MS, this.#stopping.signal);
    await onMoved();
    logger.info('the table has moved', { sizeBytes: store.sizeBytes(), freedBytes: unusedBytes });
  }

  /** Waits for a step that is under way. */
  async stop(): Promise<void> {
    this.#stopping.abort(new Error('the renewer was stopped'));
    await this.#running;
  }
}
