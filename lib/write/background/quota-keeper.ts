/**
 * Enforces the storage quotas of access tokens, by rejecting writes when a quota is full.
 *
 * A write counts towards a quota only after SQLite has applied it from the log, so a client can overshoot its
 * quota a little. Replicas also track the used space, so a new primary can enforce the quotas at once.
 *
 * Workers of job queues may exceed a quota by a limited amount, so that they can drain a full queue (see
 * ../../redis/primary/queue-limits/README.md).
 */
import { ShiplogError } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import { readableBytes } from '../../base/readable-units.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Quota, QuotaStatus } from '../../protocol/quota.ts';
import type { Origin, ReachedQuota, TightQuota, WorkerWrite } from '../commit-request.ts';
import type { Growth, PagedChange } from '../pages/paged-change.ts';
import {
  BOOKKEEPING_BYTES_MAX,
  flowOf,
  isDequeue,
  isBookkeeping,
} from '../../redis/primary/queue-limits/queue-flow.ts';
import { DequeuedJobs } from '../../redis/primary/queue-limits/dequeued-jobs.ts';
import type { MeteredPrefixes } from './metered-prefixes.ts';

export interface QuotaKeeperOptions {
  readonly meters: Pick<MeteredPrefixes, 'choose' | 'sizeOf'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * A storage quota, with this node's counters for it: how many writes it has rejected, and how many bytes it
 * has accepted although the quota was full.
 */
interface QuotaState extends Quota {
  refusals: number;
  nextWarningMs: number;
  period: Period;
  /**
   * Job-queue workers get extra space beyond a full quota, so that they can drain their queues. Their small
   * writes, such as heartbeats, must not use it all up. So once half of that space is used, such writes may
   * add only `OVERDRAFT_BYTES_MAX` more. This field counts those bytes. It is reset when usage falls below
   * the half again.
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
 * A client whose quota is full must still be able to shrink a large collection, for example with SREM. But
 * that takes extra space at first, because the collection's new pages are uploaded before the old ones are
 * deleted. So a full quota still allows this many bytes of page uploads per `PERIOD_MS`. Abandoned uploads
 * don't pile up, because they are garbage-collected within one such period.
 */
const AHEAD_BYTES_PER_PERIOD = 128 * MIB;
const PERIOD_MS = 20_000;
/**
 * When a storage quota is far exceeded, workers may enqueue only as many jobs as they have dequeued (see
 * `SPARE_EXCESS_SHARE`). To have that number ready, the primary starts to count dequeued jobs once this
 * fraction of the quota is used.
 */
const TIGHT_SHARE = 0.8;
const PUSH_SHARE = 0.9;
const DEQUEUE_EXCESS_SHARE = 0.1;
/**
 * Queue workers get extra space beyond a storage quota, so that they can drain their queues. They get 10 % of
 * the quota or this many bytes, whichever is more. With a small quota, 10 % is too little: usage is measured
 * with a delay, and producers could fill the extra space before they are stopped.
 */
const DEQUEUE_EXCESS_BYTES_MIN = 64 * MIB;
/**
 * Job-queue workers may exceed a storage quota by a margin. While less than this fraction of the margin is
 * used, they may enqueue any number of jobs. After that, they may enqueue only one job for each dequeued job.
 */
const SPARE_EXCESS_SHARE = 0.5;
/**
 * Job-queue workers may exceed a storage quota by a margin. A client that is configured as a worker may use
 * this fraction of the margin for any kind of write. The rest is kept for writes that dequeue jobs, because
 * finishing jobs frees space.
 */
const DECLARED_EXCESS_SHARE = 0.75;
/**
 * Even when usage is far above a quota (`hasSpareRoom` is false), job queue workers must be able to make
 * small writes, such as heartbeats. Those writes may then add this many bytes in total.
 *
 * Usage can briefly get that high when many scheduled jobs move to a queue at once. Their old copies count
 * towards the quota until they are garbage-collected.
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

  /** Returns the named storage quota if at least 80 % of it (`TIGHT_SHARE`) is used, or else undefined. */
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
    // The quota is nearly or completely used up. New jobs are rejected, but a request that dequeues a job may
    // exceed the quota.
    //
    // A request that combines several transactions (`isMerged`) may not exceed it. Otherwise one client's
    // RPOP would let another client's SET through. Such a request is also rejected unless it pops more
    // elements than it pushes.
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
    // When the quota is full, workers may still make small writes, such as job statuses: up to
    // `BOOKKEEPING_BYTES_MAX` in each `PERIOD_MS`. Renew that allowance whenever a job is dequeued, because
    // its worker may need to store a status and a result for it.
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
 * Workers may exceed a storage quota by a limited amount, so that they can drain their job queues. Returns
 * how much of that amount is used: 0 exactly at the quota, 1 when it is used up, and less than 0 below the
 * quota.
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
