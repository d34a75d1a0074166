/** Refuses pushes before a quota is full, and lets workers exceed it. See README.md in this folder. */
import type { Clock } from '../../../env/time/clock.ts';
import type { Quota } from '../../../protocol/quota.ts';
import { QUOTA_FULL } from '../../../write/background/quota-keeper.ts';
import type { CommitCheck } from '../../../write/commit-checks.ts';
import type { QuotaUsage, RefusalTexts } from '../../../write/commit-request.ts';
import type { PendingWrite } from '../../../write/pending-write.ts';
import { originOf } from '../write-origin.ts';
import { flowOf, isBookkeeping, isDequeue, mayConcernQueues } from './queue-flow.ts';
import { QuotaMargin, type WorkerWrite, hasSpareRoom, usedShareOf } from './quota-margin.ts';

/** Dequeued jobs are counted from this share of a quota on, so that the count is ready when it is needed. */
const TIGHT_SHARE = 0.8;
const PUSH_SHARE = 0.9;
/** A declared worker may use this share of the margin for any write. The rest is kept for dequeues. */
const DECLARED_MARGIN_SHARE = 0.75;

const FULL_FOR_PUSHES: RefusalTexts = {
  warning: 'a token has reached nine tenths of its quota, and may push to no list',
  advice:
    'pushes to lists fail from nine tenths of a quota, so that workers have room to take jobs; ' +
    `let the workers catch up, ${QUOTA_FULL.advice}`,
};

export class QuotaGuard implements CommitCheck {
  readonly #clock: Clock;
  #margins: ReadonlyMap<string, QuotaMargin> = new Map();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  apply(quotas: readonly Quota[]): void {
    this.#margins = new Map(quotas.map(({ name }) => [name, this.marginOf(name)]));
  }

  /** A queued write may name a quota that a reload has removed. */
  marginOf(name: string): QuotaMargin {
    return this.#margins.get(name) ?? new QuotaMargin();
  }

  /** @throws ShiplogError `quota-exceeded`. */
  admit(write: PendingWrite): void {
    const { quota, isBatch } = write.entry.commit;
    if (quota === undefined) return;
    const margin = this.marginOf(quota.name);
    margin.noteUsage(quota);
    if (quota.usedBytes < TIGHT_SHARE * quota.quotaBytes) return;
    if (!quota.isReached && !mayConcernQueues(write.decision.payload)) return;
    const workerWrite = isBatch ? workerWriteOf(write, quota, margin) : undefined;
    if (!quota.isReached) return;
    write.mayExceedQuota = margin.admits(
      quota,
      workerWrite,
      write.change.growth().addedBytes,
      this.#clock.monotonicMs(),
    );
  }
}

/** @throws ShiplogError `quota-exceeded` for a push that the quota has no room for. */
function workerWriteOf(
  write: PendingWrite,
  quota: QuotaUsage,
  { dequeuedJobs }: QuotaMargin,
): WorkerWrite | undefined {
  const { isMerged = false, role } = originOf(write);
  const flow = flowOf(write.change);
  const storesTakenJob = (): boolean => dequeuedJobs.admits(flow, role, hasSpareRoom(quota));
  dequeuedJobs.note(flow);
  if (quota.usedBytes < PUSH_SHARE * quota.quotaBytes) return undefined;
  if (role === 'declared' && usedShareOf(quota) < DECLARED_MARGIN_SHARE) return 'declared';
  if (flow.listKeys.length === 0) {
    if (!quota.isReached || isMerged) return undefined;
    if (isDequeue(flow) || storesTakenJob()) return 'dequeue';
    return isBookkeeping(write.change) ? 'bookkeeping' : undefined;
  }
  // A merged write gets no margin, or one client's RPOP would let another's SET through.
  if (isMerged) {
    if (flow.listGain < 0) return undefined;
  } else {
    if (isDequeue(flow)) return 'dequeue';
    if (flow.listGain <= 0) return undefined;
    if (storesTakenJob()) return 'dequeue';
  }
  throw quota.refuse(FULL_FOR_PUSHES);
}
