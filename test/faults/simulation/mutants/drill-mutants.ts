/**
 * Takes away the safeguards against unhealthy, cloned and rolled-back machines. One drill catches each
 * mutant.
 */
import { type Mutant, WITHOUT_POSITION } from './mutant.ts';
import { drillPlan } from './plans.ts';

const PROOF_PLAN = 'cluster/auto-failover/proof/proof-plan.ts';
const DISK_WATCH = 'cluster/auto-failover/disk-watch.ts';
const TAKEOVER_PLAN = 'cluster/auto-failover/takeover-plan.ts';

export const DRILL_MUTANTS: readonly Mutant[] = [
  {
    name: 'no-grace-for-the-holders',
    bug: 'cloned-primary',
    story: 'a restarted primary goes on alone without waiting for its holders to boot',
    edits: [
      WITHOUT_POSITION,
      {
        file: PROOF_PLAN,
        from: 'if (!hasReachedHolder && mayHolderBoot && graceLeftMs > 0)',
        to: 'if (false)',
      },
    ],
    plan: drillPlan('primary-rolled-back-boots-first'),
    caughtAt: 2,
  },
  {
    name: 'longer-archive-ignored',
    bug: 'cloned-primary',
    story: 'a restarted primary goes on though the archive has more than its log',
    edits: [
      WITHOUT_POSITION,
      { file: PROOF_PLAN, from: "if (archive.kind === 'refuted') return archive;", to: '' },
    ],
    plan: drillPlan('primary-rolled-back-behind-the-archive'),
    caughtAt: 1,
  },
  {
    name: 'recorded-position-ignored',
    bug: 'cloned-primary',
    story: 'a restarted primary goes on though the arbiter knows of more than its log',
    edits: [WITHOUT_POSITION],
    plan: drillPlan('primary-rolled-back-behind-the-record'),
    caughtAt: 1,
  },
  {
    name: 'challenge-not-awaited',
    bug: 'cloned-primary',
    story: 'a restarted primary goes on before any node could object',
    edits: [
      WITHOUT_POSITION,
      { file: PROOF_PLAN, from: "if (challenge.kind !== 'passed')", to: 'if (false)' },
    ],
    plan: drillPlan('all-cloned'),
    caughtAt: 1,
  },
  {
    name: 'no-node-objects',
    bug: 'cloned-primary',
    story: 'the running nodes let the challenge of a clone pass',
    edits: [
      WITHOUT_POSITION,
      {
        file: 'cluster/auto-failover/proof/objector.ts',
        from: 'if (reason === undefined)',
        to: 'if (true)',
      },
    ],
    plan: drillPlan('primary-cloned'),
    caughtAt: 1,
  },
  {
    name: 'unproven-holder-vouches',
    bug: 'cloned-primary',
    story: 'a holder that has just started vouches for its primary, though both are clones',
    edits: [WITHOUT_POSITION, { file: PROOF_PLAN, from: 'failover?.isProven === true', to: 'true' }],
    plan: drillPlan('all-cloned'),
    caughtAt: 1,
  },
  {
    name: 'edited-url-releases-the-primary',
    bug: 'illegitimate-takeover',
    story: "a primary forgets its record when the arbiter's URL is spelled in another way",
    edits: [{ file: 'cluster/record/failover-file.ts', from: '|| isStillBound ?', to: '?' }],
    plan: drillPlan('old-primary-names-another-arbiter'),
    caughtAt: 1,
  },
  {
    name: 'full-disk-keeps-the-role',
    bug: 'needless-outage',
    story: 'a primary refuses writes for want of space, beside a healthy holder',
    edits: [
      { file: DISK_WATCH, from: 'const FULL_AFTER_MS = 2_500;', to: 'const FULL_AFTER_MS = Infinity;' },
    ],
    plan: drillPlan('primary-disk-full'),
    caughtAt: 1,
  },
  {
    name: 'slow-disk-keeps-the-role',
    bug: 'needless-outage',
    story: 'a primary with a slow disk goes on beside a healthy holder',
    edits: [{ file: DISK_WATCH, from: 'this.slowShare >= SLOW_SHARE_MIN', to: 'false' }],
    plan: drillPlan('primary-disk-slow', { failoverAfterMs: 5_000 }),
    caughtAt: 1,
  },
  {
    name: 'only-appends-can-hang',
    bug: 'needless-outage',
    story: 'a disk that hangs before the append of a commit goes unnoticed',
    edits: [
      {
        file: DISK_WATCH,
        from: 'Math.max(this.#sinceMs(this.#commit.writingMs), probedMs)',
        to: 'this.#sinceMs(this.#commit.writingMs)',
      },
    ],
    plan: drillPlan('primary-disk-hangs-before-a-local-write'),
    caughtAt: 1,
  },
  {
    name: 'switchover-outwaits-a-dead-primary',
    bug: 'needless-outage',
    story: 'the target of a switchover goes on waiting for a silent primary, and so does not take over',
    edits: [{ file: 'cluster/epochs/epoch-claims.ts', from: '(!takeover.isDue)', to: '(true)' }],
    plan: { ...drillPlan('primary-fails-during-a-switchover'), nodeCount: 2 },
    caughtAt: 1,
  },
  {
    name: 'stuck-primary-keeps-the-role',
    bug: 'needless-outage',
    story: 'a primary whose writes wait for the arbiter does not hand over to a holder that reaches it',
    edits: [
      {
        file: 'cluster/auto-failover/auto-failover.ts',
        from: "lacksArbiter ? 'no-arbiter' : undefined",
        to: 'undefined',
      },
    ],
    plan: drillPlan('primary-loses-the-arbiter-and-a-replica'),
    caughtAt: 1,
  },
  {
    name: 'handover-beside-a-full-arbiter',
    bug: 'needless-outage',
    story: 'a primary ends its epoch for a successor that the arbiter can not record',
    edits: [
      {
        file: 'cluster/epochs/epoch-claims.ts',
        from: 'if (register.known === null) return;',
        to: 'return;',
      },
    ],
    plan: drillPlan('primary-restarts-beside-a-full-arbiter'),
    caughtAt: 1,
  },
  {
    name: 'own-stalls-blamed-on-the-holder',
    bug: 'needless-outage',
    story: 'a primary that stalls drops its healthy holder',
    edits: [
      { file: 'cluster/read-leases/own-stalls.ts', from: 'if (fromMs >= untilMs) return;', to: 'return;' },
    ],
    plan: drillPlan('primary-stalls-and-dies'),
    caughtAt: 9,
  },
  {
    name: 'idle-primary-drops-its-holder',
    bug: 'needless-outage',
    story: 'a primary drops a restarting holder though nothing waits for it',
    edits: [{ file: 'cluster/read-leases/holder-grace.ts', from: '|| isWaitedFor(nodeId)', to: '|| true' }],
    plan: drillPlan('replica-restarts-as-the-primary-dies'),
    caughtAt: 1,
  },
  {
    name: 'stopping-primary-drops-its-holder',
    bug: 'needless-outage',
    story: 'a stopping primary drops its last holder, which has only stalled, and exits',
    edits: [{ file: 'cluster/auto-failover/holder-plan.ts', from: 'facts.isToldToStop &&', to: 'false &&' }],
    plan: drillPlan('primary-stopped-as-its-replicas-stall'),
    caughtAt: 1,
  },
  {
    name: 'stop-without-a-successor',
    bug: 'needless-outage',
    story: 'a stopping primary does not wait for a replica that is catching up',
    edits: [
      {
        file: 'cluster/auto-failover/successor-wait.ts',
        from: 'while (needsSuccessor(shared))',
        to: 'while (false)',
      },
    ],
    plan: drillPlan('primary-stopped-as-its-replicas-return'),
    caughtAt: 1,
  },
  {
    name: 'lease-ignores-the-round-trip',
    bug: 'needless-outage',
    story: 'leases stay short on a slow link, so a distant replica is no holder',
    edits: [
      {
        file: 'cluster/read-leases/lease-granter.ts',
        from: 'this.#leaseMs = this.#chooseLeaseMs();',
        to: '',
      },
    ],
    plan: drillPlan('primary-dies-at-a-distant-site'),
    caughtAt: 3,
  },
  {
    name: 'replica-gives-out-its-own-position',
    bug: 'stale-node',
    story: 'a replica in step gives out a position that another holder lacks',
    edits: [
      {
        file: 'cluster/read-leases/leased-reads.ts',
        from: '? lsn : upstream.replicatedLsn',
        to: '? lsn : lsn',
      },
    ],
    plan: drillPlan('last-write-reaches-one-replica', { readers: 3 }),
    caughtAt: 1,
  },
  {
    name: 'successor-need-not-be-fitter',
    bug: 'wrong-successor',
    story: 'an unhealthy primary hands over to a holder that is nearly as unhealthy',
    edits: [
      {
        file: 'cluster/record/fitness.ts',
        from: '>= AMPLE_SPACE_BYTES',
        to: '>= 0',
      },
    ],
    plan: drillPlan('primary-disk-full-and-the-others-nearly'),
    caughtAt: 1,
  },
  {
    name: 'no-pause-between-handovers',
    bug: 'wrong-successor',
    story: 'a fault that comes with the role makes the nodes swap back and forth',
    edits: [
      {
        file: 'cluster/auto-failover/resignation-plan.ts',
        from: "cause === 'sickness' && isCoolingDown",
        to: 'false',
      },
    ],
    plan: drillPlan('each-primary-gets-a-slow-disk'),
    caughtAt: 1,
  },
  {
    name: 'priority-ignored',
    bug: 'wrong-successor',
    story: 'a holder takes over ahead of an equal one with a higher priority',
    edits: [
      { file: TAKEOVER_PLAN, from: 'isEqual && report.priority > own.failover!.priority', to: 'false' },
    ],
    plan: drillPlan('preferred-replica-takes-over'),
    caughtAt: 5,
  },
  {
    name: 'priority-zero-takes-over',
    bug: 'wrong-successor',
    story: 'a holder takes over though its priority is 0',
    edits: [{ file: TAKEOVER_PLAN, from: 'own.failover?.priority === 0', to: 'false' }],
    plan: drillPlan('replicas-have-priority-zero'),
    caughtAt: 1,
  },
];
