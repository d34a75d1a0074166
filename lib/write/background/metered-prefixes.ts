/**
 * Tells the store which key prefixes to track the size of. Quotas and eviction limits both need sizes, and
 * the store takes a single list, so this class merges their prefixes.
 */
import { messageOf } from '../../base/errors.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { PrefixSize, Store } from '../../storage/table/store.ts';
import { BackgroundTask, type PlannedPass } from './background-task.ts';

export interface MeteredPrefixesOptions {
  readonly store: Pick<Store, 'prefixSizes' | 'meterPrefixes'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const RECOUNT_DELAY_MS = 10_000;
const UNCOUNTED: PrefixSize = { bytes: 0, isCounting: true };

export class MeteredPrefixes extends BackgroundTask {
  readonly #options: MeteredPrefixesOptions;
  #chosen: Readonly<Record<'quotas' | 'bounds', readonly string[]>> = { quotas: [], bounds: [] };
  #hasCountFailed = false;

  constructor(options: MeteredPrefixesOptions) {
    super(options.clock);
    this.#options = options;
  }

  /** Replaces the prefixes for one purpose. A new prefix is scanned once, to find its initial size. */
  choose(purpose: 'quotas' | 'bounds', prefixes: readonly string[]): void {
    if (this.stopping.aborted || (prefixes.length === 0 && this.#chosen[purpose].length === 0)) return;
    this.#chosen = { ...this.#chosen, [purpose]: prefixes };
    void this.#count();
    this.replan();
  }

  sizeOf(prefix: string): PrefixSize {
    return this.#options.store.prefixSizes.get(prefix) ?? UNCOUNTED;
  }

  /** Retries a failed count. */
  protected plan(): PlannedPass | undefined {
    if (!this.#hasCountFailed) return undefined;
    return { pauseMs: RECOUNT_DELAY_MS, meetsTicks: false, run: () => this.#count() };
  }

  async #count(): Promise<void> {
    const { store, logger } = this.#options;
    const chosen = this.#chosen;
    const prefixes = Object.values(chosen).flat();
    const isWanted = (): boolean => chosen === this.#chosen && !this.stopping.aborted;
    this.#hasCountFailed = false;
    try {
      do {
        await store.meterPrefixes(prefixes);
      } while (isWanted() && prefixes.some((prefix) => this.sizeOf(prefix).isCounting));
    } catch (error) {
      if (!isWanted()) return;
      logger.warn('the use of quotas and bounds could not be counted; trying again', {
        reason: messageOf(error),
      });
      this.#hasCountFailed = true;
      this.wake();
    }
  }
}
