/**
 * The checks that a write passes as it joins its group commit, when its effect on the data is known. A plain
 * set skips them, unless it writes a page or a root. `node/open-generation` has the list.
 */
import type { PendingWrite } from './pending-write.ts';

/** Both methods refuse a write by throwing a ShiplogError. */
export interface CommitCheck {
  /** May replace `write.decision`. It runs again if the write has to wait for the next group. */
  revise?(write: PendingWrite): void;
  /** Runs once, when the decision is final. */
  admit?(write: PendingWrite): void;
}

/** Keeps the disk's reserve and the tokens' quotas. It comes last, so that other checks can exempt a write. */
export const SPACE_CHECK: CommitCheck = {
  admit(write) {
    const { entry, shortage, mayUseReserve, mayExceedQuota } = write;
    if (shortage?.refusal !== undefined && !entry.onlyDeletes && !mayUseReserve) throw shortage.refusal;
    const { quota } = entry.commit;
    if (quota?.isReached === true) quota.admit(write.change.growth(), mayExceedQuota);
  },
};
