/**
 * Enforces the storage quotas of access tokens. The store's measured sizes lag the log by one SQLite
 * transaction, so rejections begin a little late. Replicas measure the sizes too, so a new primary knows them
 * at once.
 *
 * Workers of job queues may exceed a quota by a limited amount, so that they can drain a full queue (see
 * ../queues/README.md).
 */
import { ShiplogError } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import { readableBytes } from '../../base/readable-units.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Quota, QuotaStatus } from '../../protocol/quota.ts';
import type { Origin, ReachedQuota, TightQuota, WorkerWrite } from '../commit-request.ts';
import type { Growth, PagedChange } from '../pages/paged-change.ts';
import { BOOKKEEPING_BYTES_MAX, flowOf, isDequeue, isBookkeeping } from '../queues/queue-flow.ts';
import { DequeuedJobs } from '../queues/dequeued-jobs.ts';
import type { MeteredPrefixes } from './metered-prefixes.ts';

export interface QuotaKeeperOptions {
  readonly meters: Pick<MeteredPrefixes, 'choose' | 'sizeOf'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * A storage quota, with this node's counts of the writes that it has rejected or allowed beyond the quota.
 */
interface QuotaState extends Quota {
  refusals: number;
  nextWarningMs: number;
  period: Period;
  /**
   * The bytes that workers' small writes, such as heartbeats, have added while usage was far above the quota
   * (see `hasSpareRoom`).
   */
  overdraftBytes: number;
  readonly dequeuedJobs: DequeuedJobs;
}

/** The bytes that were accepted in spite of a full quota, in the time window that ends at `untilMs`. */
interface Period {
  readonly untilMs: number;
  /**
   * The bytes of collection pages that were uploaded in advance. A client may write a large collection's new
   * pages first, and update the collection's key to reference them in a later request.
   */
  readonly aheadBytes: number;
  readonly bookkeepingBytes: number;
}

const WARNING_INTERVAL_MS = 60_000;
/**
 * Removing members from a large collection may rewrite all its pages, which the client uploads before it
 * switches the collection over to them. To allow such removals at a full quota, this many bytes of pages may
 * be uploaded in each `PERIOD_MS`. Pages that stay unused are garbage-collected within the same time.
 */
const AHEAD_BYTES_PER_PERIOD = 128 * MIB;
const PERIOD_MS = 20_000;
/**
 * From this share of a quota on, the primary counts the jobs that workers dequeue. When pushes are rejected
 * later (at `PUSH_SHARE`), workers may still store that many jobs, for example to retry them.
 */
const TIGHT_SHARE = 0.8;
const PUSH_SHARE = 0.9;
const DEQUEUE_EXCESS_SHARE = 0.1;
/**
 * Queue workers may exceed a storage quota by a percentage, but at least by this many bytes, so that they can
 * drain their queues. Usage is measured with a delay, so producers can overshoot a quota. With a small quota,
 * that overshoot could use up the whole percentage.
 */
const DEQUEUE_EXCESS_BYTES_MIN = 64 * MIB;
/**
 * Queue workers get extra space beyond a storage quota. Until this share of the extra space is used, they may
 * enqueue any number of jobs. Above this share, they may only store as many jobs as were dequeued.
 */
const SPARE_EXCESS_SHARE = 0.5;
/**
 * Queue workers get extra space beyond a storage quota. Clients that are configured as workers may write
 * anything until this share of the extra space is used. The remainder is reserved for dequeues, because
 * finishing jobs frees space.
 */
const DECLARED_EXCESS_SHARE = 0.75;
/**
 * Queue workers' small writes, such as heartbeats, may add this many bytes even when usage is far above the
 * quota (see `hasSpareRoom`). Usage can spike that high when many scheduled jobs are moved at once, because
 * their old copies count until they are garbage-collected. Heartbeats must not fail meanwhile.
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
      dequeuedJobs: new DequeuedJobs(),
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
      state.dequeuedJobs.admits(flow, role, nowMs, hasSpareRoom(state, usedBytes));
    state.dequeuedJobs.note(flow, nowMs);
    if (usedBytes < PUSH_SHARE * state.quotaBytes) return undefined;
    if (role === 'declared' && excessShareOf(state, usedBytes) < DECLARED_EXCESS_SHARE) return 'declared';
    if (flow.listKeys.length === 0) {
      if (usedBytes < state.quotaBytes || isMerged) return undefined;
      if (isDequeue(flow) || storesTakenJob()) return 'dequeue';
      return isBookkeeping(change) ? 'bookkeeping' : undefined;
    }
    // The quota is nearly or completely used up. Reject a request that combines several transactions, unless
    // it shortens the lists overall. Don't grant it a dequeue's right to exceed the quota either: one
    // client's pop would then cover for another client's push or unrelated write.
    if (isMerged) {
      if (flow.listGain < 0) return undefined;
    } else {
      if (isDequeue(flow)) return 'dequeue';
      if (flow.listGain <= 0) return undefined;
      if (storesTakenJob()) return 'dequeue';
    }
    throw this.#refuse(state, usedBytes, FULL_FOR_PUSHES);
  }

  #admit(state: QuotaState, usedBytes: number, growth: Growth, workerWrite?: WorkerWrite): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs >= state.period.untilMs) state.period = newPeriod(nowMs + PERIOD_MS);
    const { period } = state;
    const addedBookkeepingBytes = workerWrite === 'bookkeeping' ? growth.addedBytes : 0;
    const bookkeepingBytes = period.bookkeepingBytes + addedBookkeepingBytes;
    const overdraftBytes =
      state.overdraftBytes + (hasSpareRoom(state, usedBytes) ? 0 : addedBookkeepingBytes);
    const aheadBytes = period.aheadBytes + Math.max(0, growth.aheadBytes);
    const mayAdd = workerWrite !== undefined && excessShareOf(state, usedBytes) < 1;
    const isBeyondAllowance =
      bookkeepingBytes > BOOKKEEPING_BYTES_MAX ||
      overdraftBytes > OVERDRAFT_BYTES_MAX ||
      aheadBytes > AHEAD_BYTES_PER_PERIOD;
    if ((growth.addedBytes > 0 && !mayAdd) || isBeyondAllowance) throw this.#refuse(state, usedBytes, FULL);
    state.overdraftBytes = overdraftBytes;
    // At a full quota, workers' small writes, such as job statuses, are limited to `BOOKKEEPING_BYTES_MAX`
    // per period. A dequeue resets their byte count, because each new job may need to store a status and a
    // result.
    state.period = {
      ...period,
      aheadBytes,
      bookkeepingBytes: workerWrite === 'dequeue' ? 0 : bookkeepingBytes,
    };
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

/**
 * Queue workers get extra space beyond a storage quota, so that they can drain their queues. Returns the
 * share of the extra space that is in use, which is negative below the quota.
 */
function excessShareOf({ quotaBytes }: Quota, usedBytes: number): number {
  return (usedBytes - quotaBytes) / Math.max(DEQUEUE_EXCESS_SHARE * quotaBytes, DEQUEUE_EXCESS_BYTES_MIN);
}

function hasSpareRoom(quota: Quota, usedBytes: number): boolean {
  return excessShareOf(quota, usedBytes) < SPARE_EXCESS_SHARE;
}

function newPeriod(untilMs: number): Period {
  return { untilMs, aheadBytes: 0, bookkeepingBytes: 0 };
}
