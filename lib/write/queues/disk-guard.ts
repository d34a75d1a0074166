/** Decides which batches may use the reserve of a full disk. README.md in this folder has the rule. */
import type { QueueRole } from '../../protocol/redis-document.ts';
import type { DiskShortage, ReserveUse } from '../../storage/disk-reserve.ts';
import type { PagedChange } from '../pages/paged-change.ts';
import { type QueueFlow, flowOf, isTake, isUpkeep } from './queue-flow.ts';
import { TakenJobs } from './taken-jobs.ts';

export interface ReviewedBatch {
  readonly change: PagedChange;
  readonly isMerged: boolean;
  readonly role: QueueRole | undefined;
  readonly onlyDeletes: boolean;
  /** The size of the batch's group in the log, with this batch. */
  readonly groupBytes: number;
  readonly nowMs: number;
}

export class DiskGuard {
  readonly #takenJobs = new TakenJobs();

  /** @throws ShiplogError `disk-full`. */
  review(batch: ReviewedBatch, shortage: DiskShortage): void {
    const { change, isMerged, role, onlyDeletes, groupBytes, nowMs } = batch;
    const flow = flowOf(change);
    const isAdmitted = onlyDeletes || (role === 'declared' && shortage.hasRoom('declared', groupBytes));
    if (shortage.refusal !== undefined && !isAdmitted) {
      const use = isMerged ? mergedUseOf(change, flow) : this.#useOf(batch, flow, shortage);
      if (use === undefined || !shortage.hasRoom(use, groupBytes)) throw shortage.refusal;
    }
    this.#takenJobs.note(flow, nowMs);
  }

  #useOf(
    { change, role, groupBytes, nowMs }: ReviewedBatch,
    flow: QueueFlow,
    shortage: DiskShortage,
  ): ReserveUse | undefined {
    const { addedBytes, aheadBytes } = change.growth();
    if (isTake(flow)) return addedBytes > 0 ? 'move' : 'removal';
    if (flow.listKeys.length === 0 && addedBytes === 0) return aheadBytes > 0 ? 'move' : 'removal';
    const hasSpareRoom = shortage.hasRoom('upkeep', groupBytes);
    if (this.#takenJobs.admits(flow, role, nowMs, hasSpareRoom)) return 'return';
    return flow.listKeys.length === 0 && isUpkeep(change) ? 'upkeep' : undefined;
  }
}

/** In a merged request, a take could carry any other write. A refusal makes its sender halve it. */
function mergedUseOf(change: PagedChange, { listKeys, listGain }: QueueFlow): ReserveUse | undefined {
  const drains = listKeys.length === 0 || listGain < 0;
  return drains && change.growth().addedBytes === 0 ? 'removal' : undefined;
}
