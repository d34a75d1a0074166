/**
 * Compares the quotas of tokens with the sizes that the store keeps. Those follow the log by one SQLite
 * transaction, and so do refusals. Replicas keep the sizes too, so a new primary knows them at once.
 */
import { ShiplogError, messageOf } from '../base/errors.ts';
import { readableBytes } from '../base/readable-units.ts';
import type { Logger } from '../env/observe/logger.ts';
import type { Clock, Timer } from '../env/time/clock.ts';
import type { Quota, QuotaStatus } from '../protocol/quota.ts';
import type { Store } from '../storage/table/store.ts';
import type { ReachedQuota } from './commit-request.ts';

export interface QuotaKeeperOptions {
  readonly store: Pick<Store, 'prefixSizes' | 'meterPrefixes'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A quota with what this node has refused because of it. */
interface Account extends Quota {
  refusals: number;
  nextWarningMs: number;
}

const WARNING_INTERVAL_MS = 60_000;
const RECOUNT_DELAY_MS = 10_000;

export class QuotaKeeper {
  readonly #options: QuotaKeeperOptions;
  #accounts: ReadonlyMap<string, Account> = new Map();
  /** Ends the count for the present quotas. */
  #counting = new AbortController();
  #recount: Timer | undefined;

  constructor(options: QuotaKeeperOptions) {
    this.#options = options;
  }

  /** Replaces the quotas. Only new prefixes have to be counted. */
  apply(quotas: readonly Quota[]): void {
    if (quotas.length === 0 && this.#accounts.size === 0) return;
    const accountOf = (quota: Quota): Account => ({
      refusals: 0,
      nextWarningMs: -Infinity,
      ...this.#accounts.get(quota.name),
      ...quota,
    });
    this.#accounts = new Map(quotas.map((quota) => [quota.name, accountOf(quota)]));
    this.stop();
    this.#counting = new AbortController();
    void this.#count(
      quotas.flatMap(({ prefixes }) => prefixes),
      this.#counting.signal,
    );
  }

  /** Returns the quota of this name if it is used up. */
  reached(name: string | undefined): ReachedQuota | undefined {
    const account = name === undefined ? undefined : this.#accounts.get(name);
    if (account === undefined) return undefined;
    const usedBytes = this.#usedBytes(account);
    return usedBytes < account.quotaBytes ? undefined : { refuse: () => this.#refuse(account, usedBytes) };
  }

  status(): readonly QuotaStatus[] {
    return Array.from(this.#accounts.values(), (account) => ({
      name: account.name,
      quotaBytes: account.quotaBytes,
      usedBytes: this.#usedBytes(account),
      isCounting: this.#isCounting(account.prefixes),
      refusals: account.refusals,
    }));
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
      } while (!signal.aborted && this.#isCounting(prefixes));
    } catch (error) {
      if (signal.aborted) return;
      logger.warn('the use of quotas could not be counted; trying again', { reason: messageOf(error) });
      this.#recount = clock.setTimer(RECOUNT_DELAY_MS, () => void this.#count(prefixes, signal));
    }
  }

  #isCounting(prefixes: readonly string[]): boolean {
    const { prefixSizes } = this.#options.store;
    return prefixes.some((prefix) => prefixSizes.get(prefix)?.isCounting !== false);
  }

  #usedBytes({ prefixes }: Quota): number {
    const { prefixSizes } = this.#options.store;
    let bytes = 0;
    for (const prefix of prefixes) bytes += prefixSizes.get(prefix)?.bytes ?? 0;
    return bytes;
  }

  #refuse(account: Account, usedBytes: number): ShiplogError {
    const { clock, logger } = this.#options;
    const { name, quotaBytes } = account;
    account.refusals += 1;
    if (clock.monotonicMs() >= account.nextWarningMs) {
      account.nextWarningMs = clock.monotonicMs() + WARNING_INTERVAL_MS;
      logger.warn('a token has reached its quota, and may add no data', {
        token: name,
        usedBytes,
        quotaBytes,
      });
    }
    return new ShiplogError(
      'quota-exceeded',
      `the keys of the token ${name} take ${readableBytes(usedBytes)}, and its quota is ` +
        `${readableBytes(quotaBytes)}; delete keys, or have the quota raised`,
    );
  }
}
