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
import type { Origin, ReachedQuota, TightQuota, WorkerWrite } from '../commit-request.ts';
import type { Growth, PagedChange } from '../pages/paged-change.ts';
import { UPKEEP_BYTES_MAX, flowOf, isTake, isUpkeep } from '../queues/queue-flow.ts';
import { TakenJobs } from '../queues/taken-jobs.ts';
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
  period: Period;
  /** How much upkeep has added since the spare room ran out. */
  overdraftBytes: number;
  readonly takenJobs: TakenJobs;
}

/** What a full quota has admitted in the period that ends at `untilMs`. */
interface Period {
  readonly untilMs: number;
  /** The size of the pages that have come ahead of their heads. */
  readonly aheadBytes: number;
  readonly upkeepBytes: number;
}

const WARNING_INTERVAL_MS = 60_000;
/** A removal may rewrite a whole collection. The sweeper deletes unused pages within one period. */
const AHEAD_BYTES_PER_PERIOD = 128 * MIB;
const PERIOD_MS = 20_000;
/** From this share of a quota on, the keeper counts taken jobs, so that it knows of them when pushes begin to fail. */
const TIGHT_SHARE = 0.8;
const PUSH_SHARE = 0.9;
const TAKE_EXCESS_SHARE = 0.1;
/** The meters lag, so producers can overrun a small quota by more than its share. */
const TAKE_EXCESS_BYTES_MIN = 64 * MIB;
/** Half of the excess is spare room, in which the jobs that detected workers store are not counted. */
const SPARE_EXCESS_SHARE = 0.5;
/** Declared workers may write anything up to this share of the excess. The rest is for takes, which free the quota. */
const DECLARED_EXCESS_SHARE = 0.75;
/**
 * Upkeep may add this much beyond the spare room. One move of many due jobs can fill that room until the sweeper has
 * deleted their old pages, and heartbeats must go on meanwhile.
 */
const OVERDRAFT_BYTES_MAX = 4 * MIB;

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
      period: newPeriod(-Infinity),
      overdraftBytes: 0,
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
    if (hasSpareRoom(state, usedBytes)) state.overdraftBytes = 0;
    return usedBytes < state.quotaBytes
      ? undefined
      : { admit: (growth, workerWrite) => this.#admit(state, usedBytes, growth, workerWrite) };
  }

  /** Returns the quota of this name if it is used up, or nearly so. */
  tight(name: string | undefined): TightQuota | undefined {
    const state = name === undefined ? undefined : this.#states.get(name);
    if (state === undefined) return undefined;
    const usedBytes = this.#usedBytes(state);
    return usedBytes < TIGHT_SHARE * state.quotaBytes
      ? undefined
      : { review: (change, origin) => this.#review(state, usedBytes, change, origin) };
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

  #review(
    state: QuotaState,
    usedBytes: number,
    change: PagedChange,
    { isMerged = false, role }: Origin,
  ): WorkerWrite | undefined {
    const flow = flowOf(change);
    const nowMs = this.#options.clock.monotonicMs();
    const storesTakenJob = (): boolean =>
      state.takenJobs.admits(flow, role, nowMs, hasSpareRoom(state, usedBytes));
    state.takenJobs.note(flow, nowMs);
    if (usedBytes < PUSH_SHARE * state.quotaBytes) return undefined;
    if (role === 'declared' && excessShareOf(state, usedBytes) < DECLARED_EXCESS_SHARE) return 'declared';
    if (flow.listKeys.length === 0) {
      if (usedBytes < state.quotaBytes || isMerged) return undefined;
      if (isTake(flow) || storesTakenJob()) return 'take';
      return isUpkeep(change) ? 'upkeep' : undefined;
    }
    // In a merged request, each pop could hide a push, and a take could carry any other write.
    if (isMerged) {
      if (flow.listGain < 0) return undefined;
    } else {
      if (isTake(flow)) return 'take';
      if (flow.listGain <= 0) return undefined;
      if (storesTakenJob()) return 'take';
    }
    throw this.#refuse(state, usedBytes, FULL_FOR_PUSHES);
  }

  #admit(state: QuotaState, usedBytes: number, growth: Growth, workerWrite?: WorkerWrite): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs >= state.period.untilMs) state.period = newPeriod(nowMs + PERIOD_MS);
    const { period } = state;
    const addedUpkeepBytes = workerWrite === 'upkeep' ? growth.addedBytes : 0;
    const upkeepBytes = period.upkeepBytes + addedUpkeepBytes;
    const overdraftBytes = state.overdraftBytes + (hasSpareRoom(state, usedBytes) ? 0 : addedUpkeepBytes);
    const aheadBytes = period.aheadBytes + Math.max(0, growth.aheadBytes);
    const mayAdd = workerWrite !== undefined && excessShareOf(state, usedBytes) < 1;
    const isBeyondAllowance =
      upkeepBytes > UPKEEP_BYTES_MAX ||
      overdraftBytes > OVERDRAFT_BYTES_MAX ||
      aheadBytes > AHEAD_BYTES_PER_PERIOD;
    if ((growth.addedBytes > 0 && !mayAdd) || isBeyondAllowance) throw this.#refuse(state, usedBytes, FULL);
    state.overdraftBytes = overdraftBytes;
    // Each take renews the allowance for upkeep, because each job may need a note and a result.
    state.period = { ...period, aheadBytes, upkeepBytes: workerWrite === 'take' ? 0 : upkeepBytes };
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

/** Returns the share of the workers' excess that is in use. It is negative below the quota. */
function excessShareOf({ quotaBytes }: Quota, usedBytes: number): number {
  return (usedBytes - quotaBytes) / Math.max(TAKE_EXCESS_SHARE * quotaBytes, TAKE_EXCESS_BYTES_MIN);
}

function hasSpareRoom(quota: Quota, usedBytes: number): boolean {
  return excessShareOf(quota, usedBytes) < SPARE_EXCESS_SHARE;
}

function newPeriod(untilMs: number): Period {
  return { untilMs, aheadBytes: 0, upkeepBytes: 0 };
}
