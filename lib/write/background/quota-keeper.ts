/**
 * Enforces the storage quotas of access tokens.
 *
 * A write counts only once SQLite has applied it, so a client can overshoot a little. Replicas count too, so a
 * new primary enforces the quotas at once.
 */
import { ShiplogError } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import { readableBytes } from '../../base/readable-units.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Quota, QuotaStatus } from '../../protocol/quota.ts';
import type { QuotaUsage, RefusalTexts } from '../commit-request.ts';
import type { Growth } from '../pages/paged-change.ts';
import type { MeteredPrefixes } from './metered-prefixes.ts';

export interface QuotaKeeperOptions {
  readonly meters: Pick<MeteredPrefixes, 'choose' | 'sizeOf'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface QuotaState extends Quota {
  refusals: number;
  nextWarningMs: number;
  /** The bytes of the pages that were admitted ahead of their roots, in the period that ends at `untilMs`. */
  period: { readonly untilMs: number; aheadBytes: number };
}

const WARNING_INTERVAL_MS = 60_000;
/**
 * To shrink a paged value, a client uploads the new pages before the old ones go. So a full quota still admits
 * this much in each period. Abandoned pages don't pile up, because they are swept within one period.
 */
const AHEAD_BYTES_PER_PERIOD = 128 * MIB;
const PERIOD_MS = 20_000;

export const QUOTA_FULL: RefusalTexts = {
  warning: 'a token has reached its quota, and may add no data',
  advice: 'delete keys, or have the quota raised',
};

export class QuotaKeeper {
  readonly #options: QuotaKeeperOptions;
  #states: ReadonlyMap<string, QuotaState> = new Map();

  constructor(options: QuotaKeeperOptions) {
    this.#options = options;
  }

  /** Replaces the quotas. */
  apply(quotas: readonly Quota[]): void {
    const stateOf = (quota: Quota): QuotaState => ({
      refusals: 0,
      nextWarningMs: -Infinity,
      period: { untilMs: -Infinity, aheadBytes: 0 },
      ...this.#states.get(quota.name),
      ...quota,
    });
    this.#states = new Map(quotas.map((quota) => [quota.name, stateOf(quota)]));
    const prefixes = quotas.flatMap((quota) => quota.prefixes);
    this.#options.meters.choose('quotas', prefixes);
  }

  usageOf(name: string | undefined): QuotaUsage | undefined {
    const state = name === undefined ? undefined : this.#states.get(name);
    if (state === undefined) return undefined;
    const usedBytes = this.#usedBytes(state);
    return {
      name: state.name,
      quotaBytes: state.quotaBytes,
      usedBytes,
      isReached: usedBytes >= state.quotaBytes,
      admit: (growth, mayExceed) => this.#admit(state, usedBytes, growth, mayExceed),
      refuse: (texts) => this.#refuse(state, usedBytes, texts),
    };
  }

  status(): readonly QuotaStatus[] {
    return Array.from(this.#states.values(), (state) => ({
      name: state.name,
      quotaBytes: state.quotaBytes,
      usedBytes: this.#usedBytes(state),
      isCounting: this.#isCounting(state.prefixes),
      refusals: state.refusals,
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

  #admit(state: QuotaState, usedBytes: number, growth: Growth, mayExceed: boolean): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs >= state.period.untilMs) state.period = { untilMs: nowMs + PERIOD_MS, aheadBytes: 0 };
    const aheadBytes = state.period.aheadBytes + Math.max(0, growth.aheadBytes);
    if ((growth.addedBytes > 0 && !mayExceed) || aheadBytes > AHEAD_BYTES_PER_PERIOD) {
      throw this.#refuse(state, usedBytes);
    }
    state.period.aheadBytes = aheadBytes;
  }

  #refuse(state: QuotaState, usedBytes: number, { warning, advice } = QUOTA_FULL): ShiplogError {
    const { clock, logger } = this.#options;
    const { name, quotaBytes } = state;
    state.refusals += 1;
    if (clock.monotonicMs() >= state.nextWarningMs) {
      state.nextWarningMs = clock.monotonicMs() + WARNING_INTERVAL_MS;
      logger.warn(warning, { token: name, usedBytes, quotaBytes });
    }
    return new ShiplogError(
      'quota-exceeded',
      `the keys of the token ${name} take ${readableBytes(usedBytes)}, and its quota is ` +
        `${readableBytes(quotaBytes)}; ${advice}`,
    );
  }
}
