/**
 * Decides which batches may use the reserved space of a nearly full disk, so that workers can still drain job
 * queues while producers are rejected. See README.md in this folder.
 */
import type { QueueRole } from '../../protocol/redis-document.ts';
import type { DiskShortage, ReserveUse } from '../../storage/disk-reserve.ts';
import type { PagedChange } from '../pages/paged-change.ts';
import { type QueueFlow, flowOf, isDequeue, isBookkeeping } from './queue-flow.ts';
import { DequeuedJobs } from './dequeued-jobs.ts';

export interface ReviewedBatch {
  readonly change: PagedChange;
  readonly isMerged: boolean;
  readonly role: QueueRole | undefined;
  readonly onlyDeletes: boolean;
  /** The bytes that the current group commit will log, including this batch. */
  readonly groupBytes: number;
  readonly nowMs: number;
}

export class DiskGuard {
  readonly #dequeuedJobs = new DequeuedJobs();

  /**
   * Rejects a batch unless it may use the space that is left on a nearly full disk.
   * @throws ShiplogError `disk-full`.
   */
  review(batch: ReviewedBatch, shortage: DiskShortage): void {
    const { change, isMerged, role, onlyDeletes, groupBytes, nowMs } = batch;
    const flow = flowOf(change);
    const isAdmitted = onlyDeletes || (role === 'declared' && shortage.hasRoom('declared', groupBytes));
    if (shortage.refusal !== undefined && !isAdmitted) {
      const use = isMerged ? mergedUseOf(change, flow) : this.#useOf(batch, flow, shortage);
      if (use === undefined || !shortage.hasRoom(use, groupBytes)) throw shortage.refusal;
    }
    this.#dequeuedJobs.note(flow, nowMs);
  }

  #useOf(
    { change, role, groupBytes, nowMs }: ReviewedBatch,
    flow: QueueFlow,
    shortage: DiskShortage,
  ): ReserveUse | undefined {
    const { addedBytes, aheadBytes } = change.growth();
    if (isDequeue(flow)) return addedBytes > 0 ? 'move' : 'removal';
    if (flow.listKeys.length === 0 && addedBytes === 0) return aheadBytes > 0 ? 'move' : 'removal';
    const hasSpareRoom = shortage.hasRoom('bookkeeping', groupBytes);
    if (this.#dequeuedJobs.admits(flow, role, nowMs, hasSpareRoom)) return 'return';
    return flow.listKeys.length === 0 && isBookkeeping(change) ? 'bookkeeping' : undefined;
  }
}

/**
 * On a nearly full disk, the remaining space is reserved for workers that drain job queues. A request that
 * combines several transactions may use this space only if it adds no data. Otherwise a producer's LPUSH
 * could get in by sharing a request with a worker's RPOP.
 *
 * The RPOP is not locked out: a rejected request is split and retried, until the RPOP is checked alone.
 */
function mergedUseOf(change: PagedChange, { listKeys, listGain }: QueueFlow): ReserveUse | undefined {
  const drains = listKeys.length === 0 || listGain < 0;
  return drains && change.growth().addedBytes === 0 ? 'removal' : undefined;
}
