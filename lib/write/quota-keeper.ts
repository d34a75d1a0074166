/**
 * Compares the quotas of tokens with the sizes that the store keeps. Those follow the log by one SQLite
 * transaction, and so do refusals. Replicas keep the sizes too, so a new primary knows them at once.
 */
import { ShiplogError } from '../base/errors.ts';
import { MIB } from '../base/limits.ts';
import { readableBytes } from '../base/readable-units.ts';
import type { Logger } from '../env/observe/logger.ts';
import type { Clock } from '../env/time/clock.ts';
import type { Quota, QuotaStatus } from '../protocol/quota.ts';
import type { Growth, ReachedQuota } from './commit-request.ts';
import type { MeteredPrefixes } from './metered-prefixes.ts';

export interface QuotaKeeperOptions {
  readonly meters: Pick<MeteredPrefixes, 'choose' | 'sizeOf'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A quota with what this node has refused because of it. */
interface Account extends Quota {
  refusals: number;
  nextWarningMs: number;
  /** The pages that have come ahead of their heads in the period that ends at `untilMs`. */
  ahead: { readonly untilMs: number; bytes: number };
}

const WARNING_INTERVAL_MS = 60_000;
/** A removal may rewrite a whole collection. The sweeper deletes unused pages within one period. */
const AHEAD_BYTES_PER_PERIOD = 128 * MIB;
const AHEAD_PERIOD_MS = 20_000;

export class QuotaKeeper {
  readonly #options: QuotaKeeperOptions;
  #accounts: ReadonlyMap<string, Account> = new Map();

  constructor(options: QuotaKeeperOptions) {
    this.#options = options;
  }

  /** Replaces the quotas. */
  apply(quotas: readonly Quota[]): void {
    const accountOf = (quota: Quota): Account => ({
      refusals: 0,
      nextWarningMs: -Infinity,
      ahead: { untilMs: -Infinity, bytes: 0 },
      ...this.#accounts.get(quota.name),
      ...quota,
    });
    this.#accounts = new Map(quotas.map((quota) => [quota.name, accountOf(quota)]));
    const prefixes = quotas.flatMap((quota) => quota.prefixes);
    this.#options.meters.choose('quotas', prefixes);
  }

  /** Returns the quota of this name if it is used up. */
  reached(name: string | undefined): ReachedQuota | undefined {
    const account = name === undefined ? undefined : this.#accounts.get(name);
    if (account === undefined) return undefined;
    const usedBytes = this.#usedBytes(account);
    return usedBytes < account.quotaBytes
      ? undefined
      : { admit: (growth) => this.#admit(account, usedBytes, growth) };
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

  #isCounting(prefixes: readonly string[]): boolean {
    return prefixes.some((prefix) => this.#options.meters.sizeOf(prefix).isCounting);
  }

  #usedBytes({ prefixes }: Quota): number {
    let bytes = 0;
    for (const prefix of prefixes) bytes += this.#options.meters.sizeOf(prefix).bytes;
    return bytes;
  }

  #admit(account: Account, usedBytes: number, { addsData, aheadBytes }: Growth): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs >= account.ahead.untilMs) account.ahead = { untilMs: nowMs + AHEAD_PERIOD_MS, bytes: 0 };
    if (addsData || account.ahead.bytes + aheadBytes > AHEAD_BYTES_PER_PERIOD) {
      throw this.#refuse(account, usedBytes);
    }
    account.ahead.bytes += Math.max(0, aheadBytes);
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
