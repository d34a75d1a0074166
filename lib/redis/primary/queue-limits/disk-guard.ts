/**
 * Decides which batches may use the reserved space of a nearly full disk, so that workers can still drain job
 * queues while producers are rejected. See README.md in this folder.
 */
import type { DiskShortage, ReserveUse } from '../../../storage/disk-reserve.ts';
import type { PagedChange } from '../../../write/pages/paged-change.ts';
import type { CommitCheck } from '../../../write/commit-checks.ts';
import type { PendingWrite } from '../../../write/pending-write.ts';
import { originOf } from '../write-origin.ts';
import { type QueueFlow, flowOf, isDequeue, isBookkeeping, mayConcernQueues } from './queue-flow.ts';
import { DequeuedJobs } from './dequeued-jobs.ts';

export class DiskGuard implements CommitCheck {
  readonly #dequeuedJobs = new DequeuedJobs();

  /** @throws ShiplogError `disk-full`. */
  admit(write: PendingWrite): void {
    const { entry, shortage, groupBytes } = write;
    if (shortage === undefined || !entry.commit.isBatch) return;
    if (shortage.refusal === undefined && !mayConcernQueues(write.decision.payload)) return;
    const { isMerged = false, role } = originOf(write);
    const { change } = write;
    const flow = flowOf(change);
    const isAdmitted = entry.onlyDeletes || (role === 'declared' && shortage.hasRoom('declared', groupBytes));
    if (shortage.refusal !== undefined && !isAdmitted) {
      const use = isMerged ? mergedUseOf(change, flow) : this.#useOf(write, flow, shortage);
      if (use === undefined || !shortage.hasRoom(use, groupBytes)) throw shortage.refusal;
    }
    write.mayUseReserve = true;
    this.#dequeuedJobs.note(flow);
  }

  #useOf(write: PendingWrite, flow: QueueFlow, shortage: DiskShortage): ReserveUse | undefined {
    const { change, groupBytes } = write;
    const { addedBytes, aheadBytes } = change.growth();
    if (isDequeue(flow)) return addedBytes > 0 ? 'move' : 'removal';
    if (flow.listKeys.length === 0 && addedBytes === 0) return aheadBytes > 0 ? 'move' : 'removal';
    const hasSpareRoom = shortage.hasRoom('bookkeeping', groupBytes);
    if (this.#dequeuedJobs.admits(flow, originOf(write).role, hasSpareRoom)) return 'return';
    return flow.listKeys.length === 0 && isBookkeeping(change) ? 'bookkeeping' : undefined;
  }
}

/** A merged write may add no data, or a worker's RPOP would let a producer's LPUSH through. */
function mergedUseOf(change: PagedChange, { listKeys, listGain }: QueueFlow): ReserveUse | undefined {
  const drains = listKeys.length === 0 || listGain < 0;
  return drains && change.growth().addedBytes === 0 ? 'removal' : undefined;
}
