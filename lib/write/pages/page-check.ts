import { concernsPages } from '../../protocol/operation-codec.ts';
import type { CommitCheck } from '../commit-checks.ts';
import type { PageKeeper } from './page-keeper.ts';

/** Refuses a write that would leave a value's pages incomplete. A guarded write only loses those operations. */
export function pageCheck(keeper: PageKeeper): CommitCheck {
  return {
    revise(write) {
      const { outcome, payload } = write.decision;
      if (outcome.outcome !== 'written' || !concernsPages(payload)) return;
      const { change, entry } = write;
      const skipped = keeper.review(change, 'guard' in entry.commit);
      if (skipped.size > 0) write.skip(skipped);
      else write.decision = { ...write.decision, tidyRoots: change.tidyRoots() };
    },
  };
}
