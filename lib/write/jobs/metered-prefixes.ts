/** Has the store measure the prefixes of quotas and of eviction bounds, which share its one list of meters. */
import { messageOf } from '../../base/errors.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import type { PrefixSize, Store } from '../../storage/table/store.ts';

export interface MeteredPrefixesOptions {
  readonly store: Pick<Store, 'prefixSizes' | 'meterPrefixes'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const RECOUNT_DELAY_MS = 10_000;
const UNCOUNTED: PrefixSize = { bytes: 0, isCounting: true };

export class MeteredPrefixes {
  readonly #options: MeteredPrefixesOptions;
  readonly #prefixes: Record<'quotas' | 'bounds', readonly string[]> = { quotas: [], bounds: [] };
  /** Ends the count for the present prefixes. */
  #counting = new AbortController();
  #recount: Timer | undefined;

  constructor(options: MeteredPrefixesOptions) {
    this.#options = options;
  }

  /** Replaces the prefixes of one purpose. Only new prefixes have to be counted. */
  choose(purpose: 'quotas' | 'bounds', prefixes: readonly string[]): void {
    if (prefixes.length === 0 && this.#prefixes[purpose].length === 0) return;
    this.#prefixes[purpose] = prefixes;
    this.stop();
    this.#counting = new AbortController();
    void this.#count(Object.values(this.#prefixes).flat(), this.#counting.signal);
  }

  sizeOf(prefix: string): PrefixSize {
    return this.#options.store.prefixSizes.get(prefix) ?? UNCOUNTED;
  }

  stop(): void {
    this.#counting.abort();
    this.#recount?.cancel();
  }

  async #count(prefixes: readonly string[], signal: AbortSignal): Promise<void> {
    const { store, clock, logger } = this.#options;
    try {
      do {
        await store.meterPrefixes(prefixes);
      } while (!signal.aborted && prefixes.some((prefix) => this.sizeOf(prefix).isCounting));
    } catch (error) {
      if (signal.aborted) return;
      logger.warn('the use of quotas and bounds could not be counted; trying again', {
        reason: messageOf(error),
      });
      this.#recount = clock.setTimer(RECOUNT_DELAY_MS, () => void this.#count(prefixes, signal));
    }
  }
}
