/**
 * Decides which batches may use the reserved space of a nearly full disk, so that workers can still drain job
 * queues while producers are rejected. See README.md in this folder.
 */
import type { QueueRole } from '../../protocol/redis-document.ts';
import type { DiskShortage, ReserveUse } from '../../../storage/disk-reserve.ts';
import type { PagedChange } from '../../../write/pages/paged-change.ts';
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
   * Decides whether a write request may use the remaining space of a nearly full disk. The space is kept for
   * deletes, and for the writes that workers need to drain job queues.
   * @throws ShiplogError `disk-full` if the request may not use it.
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
 * Decides whether a request that combines several transactions may use the last free disk space, which is
 * reserved for draining job queues. It may only if it adds no data. Otherwise a producer's LPUSH could use
 * the space by sharing a request with a worker's RPOP.
 *
 * A rejected request is split and retried, so the RPOP can still succeed on its own.
 */
function mergedUseOf(change: PagedChange, { listKeys, listGain }: QueueFlow): ReserveUse | undefined {
  const drains = listKeys.length === 0 || listGain < 0;
  return drains && change.growth().addedBytes === 0 ? 'removal' : undefined;
}
