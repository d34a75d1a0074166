import type { Engine } from '../storage/engine.ts';
import type { AckBoundKeeper } from '../write/ack-bound-keeper.ts';
import type { FillRules } from '../write/fills/fill-rules.ts';
import type { GroupCommit } from '../write/group-commit.ts';
import type { QuotaKeeper } from '../write/background/quota-keeper.ts';
import type { LockTable } from '../write/locks/lock-table.ts';
import type { PageKeeper } from '../write/pages/page-keeper.ts';

/** The parts of a node's open data through which a write passes. */
export interface WriteTarget {
  readonly engine: Engine;
  readonly locks: LockTable;
  readonly groupCommit: Pick<GroupCommit, 'hasUnshownFill' | 'whenFlushed'>;
  readonly pageKeeper: Pick<PageKeeper, 'hold'>;
  readonly ackBoundKeeper: Pick<AckBoundKeeper, 'noteLocalWrite'>;
  readonly quotas: Pick<QuotaKeeper, 'usageOf'>;
  readonly fillRules: FillRules;
}
