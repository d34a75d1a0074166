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
import type { ReachedQuota, TightQuota } from '../commit-request.ts';
import type { Growth, PagedChange } from '../pages/paged-change.ts';
import { flowOf, isTake } from '../queues/queue-flow.ts';
import { TakenJobs, countNotedJobs } from '../queues/taken-jobs.ts';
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
  readonly takenJobs: TakenJobs;
}

const WARNING_INTERVAL_MS = 60_000;
/** A removal may rewrite a whole collection. The sweeper deletes unused pages within one period. */
const AHEAD_BYTES_PER_PERIOD = 128 * MIB;
const AHEAD_PERIOD_MS = 20_000;
/** From this share of a quota on, the keeper follows taken jobs, so that it knows them when pushes begin to fail. */
const TIGHT_SHARE = 0.8;
const PUSH_SHARE = 0.9;
const TAKE_EXCESS_SHARE = 0.1;
/** The meters lag, so producers can overrun a small quota by more than its share. */
const TAKE_EXCESS_BYTES_MIN = 64 * MIB;

const FULL = {
  warning: 'a token has reached its quota, and may add no data',
  advice: 'delete keys, or have the quota raised',
};
const FULL_FOR_PUSHES = {
  warning: 'a token has reached nine tenths of its quota, and may push to no list',
  advice:
    'pushes to lists fail from nine tenths of a quota, so that workers have room to take jobs; ' +
    `let the workers catch up, ${FULL.advice}`,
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
      ahead: { untilMs: -Infinity, bytes: 0 },
      takenJobs: new TakenJobs(),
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
      : { admit: (growth, takesJobs) => this.#admit(state, usedBytes, growth, takesJobs) };
  }

  /**
   * Returns the quota of this name if it is used up, or nearly so.
   * @param isMerged true if the request is known to merge several transactions, which its sender can send apart.
   */
  tight(name: string | undefined, isMerged = false): TightQuota | undefined {
    const state = name === undefined ? undefined : this.#states.get(name);
    if (state === undefined) return undefined;
    const usedBytes = this.#usedBytes(state);
    return usedBytes < TIGHT_SHARE * state.quotaBytes
      ? undefined
      : { review: (change) => this.#review(state, usedBytes, change, isMerged) };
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

  #review(state: QuotaState, usedBytes: number, change: PagedChange, isMerged: boolean): boolean {
    const flow = flowOf(change);
    state.takenJobs.noteRemoved(change, flow);
    if (usedBytes < PUSH_SHARE * state.quotaBytes) return false;
    if (flow.listKeys.length === 0) {
      return usedBytes >= state.quotaBytes && !isMerged && countNotedJobs(change) > 0;
    }
    // In a merged request, each pop could hide a push, and a take could carry any other write.
    if (isMerged) {
      if (flow.listGain < 0) return false;
    } else {
      if (isTake(flow)) return true;
      if (flow.listGain <= 0) return false;
      if (state.takenJobs.redeem(change, flow) || countNotedJobs(change) >= flow.listGain) return true;
    }
    throw this.#refuse(state, usedBytes, FULL_FOR_PUSHES);
  }

  #admit(state: QuotaState, usedBytes: number, { addsData, aheadBytes }: Growth, takesJobs = false): void {
    const excessBytesMax = Math.max(TAKE_EXCESS_SHARE * state.quotaBytes, TAKE_EXCESS_BYTES_MIN);
    const mayAdd = takesJobs && usedBytes < state.quotaBytes + excessBytesMax;
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs >= state.ahead.untilMs) state.ahead = { untilMs: nowMs + AHEAD_PERIOD_MS, bytes: 0 };
    if ((addsData && !mayAdd) || state.ahead.bytes + aheadBytes > AHEAD_BYTES_PER_PERIOD) {
      throw this.#refuse(state, usedBytes, FULL);
    }
    state.ahead.bytes += Math.max(0, aheadBytes);
  }

  #refuse(state: QuotaState, usedBytes: number, { warning, advice }: typeof FULL): ShiplogError {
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
