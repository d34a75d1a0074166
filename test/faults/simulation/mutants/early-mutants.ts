/** Takes away the rules under which a primary streams a group while it syncs it: see lib/cluster/README.md. */
import { STREAMS_EARLY } from '../failover/drills.ts';
import { type Mutant, WITHOUT_POSITION } from './mutant.ts';
import { drillPlan } from './plans.ts';

const WAL = 'storage/wal/wal.ts';
const FAILOVER = 'cluster/promotion/promotion-coordinator.ts';
const TOLERATES_EARLY_GROUP =
  'if (this.shared.earlyMark.isInherited && mayHoldEarlyGroup(own, peer)) return false;';

export const EARLY_MUTANTS: readonly Mutant[] = [
  {
    name: 'early-group-not-fetched',
    bug: 'unsynced-data-replicated',
    story: 'a crashed primary leaves its role to the replica with its last group, which has no arbiter',
    edits: [{ file: FAILOVER, from: TOLERATES_EARLY_GROUP, to: '' }],
    plan: drillPlan('all-lose-power-and-the-arbiter-stays-away'),
    caughtAt: 1,
  },
  {
    name: 'early-group-shown-at-once',
    bug: 'unsynced-data-replicated',
    story: 'a replica shows a group before the primary has synced it',
    edits: [{ file: WAL, from: 'const isSynced = await primarySync;', to: 'const isSynced = true;' }],
    plan: drillPlan('primary-loses-power-before-its-sync'),
    caughtAt: 1,
  },
  {
    name: 'epoch-kept-after-a-crash',
    bug: 'unsynced-data-replicated',
    story: 'a restarted primary gives out the positions of a group that only an absent replica has',
    edits: [
      {
        file: 'cluster/auto-failover/proof/primary-restart.ts',
        from: 'if (inDoubt.length > 0)',
        to: 'if (false)',
      },
    ],
    plan: drillPlan('primary-returns-alone-without-its-last-group'),
    caughtAt: 1,
  },
  {
    name: 'streamed-group-refused',
    bug: 'unsynced-data-replicated',
    story: 'a primary with a full disk refuses a group that a replica has, and goes on',
    edits: [{ file: WAL, from: 'if (this.#streamedEarlyLsn > this.#end.lsn)', to: 'if (false)' }],
    plan: drillPlan('primary-disk-refuses-a-streamed-group'),
    caughtAt: 1,
  },
  {
    name: 'early-group-fences-its-sender',
    bug: 'needless-outage',
    story: 'a primary takes a replica that has its unsynced group as proof that it has lost data',
    edits: [
      { file: FAILOVER, from: 'if (peer.end.lsn <= this.shared.facts.streamedLsn) return false;', to: '' },
    ],
    plan: drillPlan('replica-restarts-before-the-sync'),
    caughtAt: 1,
  },
  {
    name: 'more-log-taken-for-an-early-group',
    bug: 'cloned-primary',
    story: 'a rolled-back primary goes on, because it takes the longer log of a holder as never acknowledged',
    edits: [
      WITHOUT_POSITION,
      {
        file: FAILOVER,
        from: TOLERATES_EARLY_GROUP,
        to: 'if (this.shared.earlyMark.isInherited) return false;',
      },
      {
        file: 'cluster/auto-failover/proof/proof-plan.ts',
        from: "['same-epoch', 'behind']",
        to: "['same-epoch', 'behind', 'ahead']",
      },
    ],
    plan: { ...drillPlan('primary-rolled-back'), ...STREAMS_EARLY },
    caughtAt: 2,
  },
];
