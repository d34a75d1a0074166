/**
 * Compares the quotas of tokens with the sizes that the store keeps. Those follow the log by one SQLite
 * transaction, and so do refusals. Replicas keep the sizes too, so a new primary knows them at once.
 */
import { ShiplogError } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import { readableBytes } from '../../base/readable-units.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Quota, QuotaStatus } from '../../protocol/quota.ts';
import type { Growth, ReachedQuota } from '../commit-request.ts';
import type { MeteredPrefixes } from './metered-prefixes.ts';

export interface QuotaKeeperOptions {
  readonly meters: Pick<MeteredPrefixes, 'choose' | 'sizeOf'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A quota with what this node has refused because of it. */
interface QuotaState extends Quota {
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
  #states: ReadonlyMap<string, QuotaState> = new Map();

  constructor(options: QuotaKeeperOptions) {
    this.#options = options;
  }

  /** Replaces the quotas. */
  apply(quotas: readonly Quota[]): void {
    const stateOf = (quota: Quota): QuotaState => ({
      refusals: 0,
      nextWarningMs: -Infinity,
      ahead: { untilMs: -Infinity, bytes: 0 },
      ...this.#states.get(quota.name),
      ...quota,
    });
    this.#states = new Map(quotas.map((quota) => [quota.name, stateOf(quota)]));
    const prefixes = quotas.flatMap((quota) => quota.prefixes);
    this.#options.meters.choose('quotas', prefixes);
  }

  /** Returns the quota of this name if it is used up. */
  reached(name: string | undefined): ReachedQuota | undefined {
    const state = name === undefined ? undefined : this.#states.get(name);
    if (state === undefined) return undefined;
    const usedBytes = this.#usedBytes(state);
    return usedBytes < state.quotaBytes
      ? undefined
      : { admit: (growth) => this.#admit(state, usedBytes, growth) };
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

  #admit(state: QuotaState, usedBytes: number, { addsData, aheadBytes }: Growth): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs >= state.ahead.untilMs) state.ahead = { untilMs: nowMs + AHEAD_PERIOD_MS, bytes: 0 };
    if (addsData || state.ahead.bytes + aheadBytes > AHEAD_BYTES_PER_PERIOD) {
      throw this.#refuse(state, usedBytes);
    }
    state.ahead.bytes += Math.max(0, aheadBytes);
  }

  #refuse(state: QuotaState, usedBytes: number): ShiplogError {
    const { clock, logger } = this.#options;
    const { name, quotaBytes } = state;
    state.refusals += 1;
    if (clock.monotonicMs() >= state.nextWarningMs) {
      state.nextWarningMs = clock.monotonicMs() + WARNING_INTERVAL_MS;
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
