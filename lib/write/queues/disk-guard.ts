/** Decides which batches may use the reserve of a full disk. README.md in this folder has the rule. */
import type { DiskShortage, ReserveUse } from '../../storage/disk-reserve.ts';
import type { PagedChange } from '../pages/paged-change.ts';
import { type QueueFlow, flowOf, isTake, isUpkeep } from './queue-flow.ts';
import { TakenJobs, countNotedJobs } from './taken-jobs.ts';

export interface ReviewedBatch {
  readonly change: PagedChange;
  readonly isMerged: boolean;
  readonly onlyDeletes: boolean;
  /** The size of the batch's group in the log, with this batch. */
  readonly groupBytes: number;
}

export class DiskGuard {
  readonly #takenJobs = new TakenJobs();

  /** @throws ShiplogError `disk-full`. */
  review({ change, isMerged, onlyDeletes, groupBytes }: ReviewedBatch, shortage: DiskShortage): void {
    const flow = flowOf(change);
    this.#takenJobs.noteRemoved(change, flow);
    if (shortage.refusal === undefined || onlyDeletes) return;
    const use = isMerged ? mergedUseOf(change, flow) : this.#useOf(change, flow);
    if (use === undefined || !shortage.hasRoom(use, groupBytes)) throw shortage.refusal;
  }

  #useOf(change: PagedChange, flow: QueueFlow): ReserveUse | undefined {
    const { addedBytes, aheadBytes } = change.growth();
    if (isTake(flow)) return addedBytes > 0 ? 'move' : 'removal';
    if (flow.listKeys.length > 0) {
      return flow.listGain > 0 && this.#takenJobs.redeem(change, flow) ? 'return' : undefined;
    }
    if (addedBytes === 0) return aheadBytes > 0 ? 'move' : 'removal';
    if (countNotedJobs(change) > 0) return 'return';
    return isUpkeep(change) ? 'upkeep' : undefined;
  }
}

/** In a merged request, a take could carry any other write. A refusal makes its sender halve it. */
function mergedUseOf(change: PagedChange, { listKeys, listGain }: QueueFlow): ReserveUse | undefined {
  const drains = listKeys.length === 0 || listGain < 0;
  return drains && change.growth().addedBytes === 0 ? 'removal' : undefined;
}
