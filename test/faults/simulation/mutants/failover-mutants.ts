/** Takes each safeguard of automatic failover away once: see mutant.ts. */
import { type Mutant, WITHOUT_POSITION } from './mutant.ts';
import { WITH_ARBITER, drillPlan } from './plans.ts';

const HOLDER_PLAN = 'cluster/auto-failover/holder-plan.ts';
const RECORD_KEEPER = 'cluster/auto-failover/leader-record-keeper.ts';
const TAKEOVER_PLAN = 'cluster/auto-failover/takeover-plan.ts';
const LEASE_GRANTER = 'cluster/read-leases/lease-granter.ts';

const DRILLS_ONLY = { ...WITH_ARBITER, troubleMs: 0, faults: [] } as const;

/** The primary and its replica race for the record, because each has lost the other. */
const RACE_FOR_THE_RECORD = {
  ...WITH_ARBITER,
  faultMs: 700,
  faults: [
    ['partition', 1],
    ['arbiter-slow', 1],
  ],
} as const;

export const FAILOVER_MUTANTS: readonly Mutant[] = [
  {
    name: 'released-by-the-end-of-a-lease',
    bug: 'lagging-holder',
    story: 'writes stop waiting for a holder when its lease ends, though the record still names it',
    edits: [{ file: LEASE_GRANTER, from: 'Math.min(lsn, this.#heldLsn(recordedIds))', to: 'lsn' }],
    plan: { ...WITH_ARBITER, faults: [['cut-off', 1]] },
    caughtAt: 1,
  },
  {
    name: 'added-before-caught-up',
    bug: 'lagging-holder',
    story: 'a replica becomes a holder before it has the writes that were acknowledged without it',
    edits: [
      {
        file: HOLDER_PLAN,
        from: 'replica.hasCaughtUp && mayJoin(replica) && replica.outwaitsLeases',
        to: 'replica.isAwaited && mayJoin(replica)',
      },
      {
        file: HOLDER_PLAN,
        from: 'return hasLease && isFollowing && knowsMembers &&',
        to: 'return knowsMembers &&',
      },
    ],
    plan: {
      ...WITH_ARBITER,
      diskMs: 20,
      faultMs: 600,
      faults: [
        ['kill', 1],
        ['slow-disk', 1],
      ],
    },
    caughtAt: 17,
  },
  {
    name: 'added-before-waited-for',
    bug: 'lagging-holder',
    story: 'writes begin to wait for a new holder only when the arbiter has confirmed it',
    edits: [
      { file: HOLDER_PLAN, from: 'mayGrow && mayJoin(replica)', to: 'false' },
      { file: HOLDER_PLAN, from: 'replica.hasCaughtUp && mayJoin(replica)', to: 'mayJoin(replica)' },
    ],
    plan: { ...DRILLS_ONLY, arbiter: { drills: ['primary-cut-off-as-it-adds-a-holder'] } },
    caughtAt: 1,
  },
  {
    name: 'timeout-taken-for-a-failed-swap',
    bug: 'lagging-holder',
    story: 'a primary that gets no answer to a swap goes on as if the record had not changed',
    edits: [
      {
        file: RECORD_KEEPER,
        from: 'this.#knowledge = doubt;',
        to: 'const before = this.#knowledge; this.#knowledge = doubt;',
      },
      {
        file: RECORD_KEEPER,
        from: 'if (record === undefined || this.#knowledge !== doubt) return false;',
        to: 'if (this.#knowledge !== doubt) return false; if (record === undefined) { this.#knowledge = before; return false; }',
      },
    ],
    plan: { ...DRILLS_ONLY, arbiter: { drills: ['primary-cut-off-as-it-adds-a-holder'] } },
    caughtAt: 1,
  },
  {
    name: 'restart-forgets-its-doubt',
    bug: 'lagging-holder',
    story: 'a restarted primary waits only for the holders of the last leader record that it has saved',
    edits: [
      {
        file: RECORD_KEEPER,
        from: 'new Set([...members.all.map(({ nodeId }) => nodeId), ...known.holders])',
        to: 'new Set(known.holders)',
      },
      { file: 'cluster/auto-failover/proof/proof-plan.ts', from: ' && isWordEnough', to: '' },
    ],
    plan: { ...DRILLS_ONLY, arbiter: { drills: ['primary-restarts-as-it-adds-a-holder'] }, nodeCount: 3 },
    caughtAt: 15,
  },
  {
    name: 'any-one-holder-is-enough',
    bug: 'lagging-holder',
    story: 'a primary acknowledges what one of two holders has confirmed',
    edits: [
      {
        file: LEASE_GRANTER,
        from: 'Math.min(lsn, this.#heldLsn(recordedIds))',
        to: 'Math.min(lsn, Math.max(this.#heldLsn(recordedIds), ...recordedIds.map((id) => this.#heldLsn([id]))))',
      },
    ],
    plan: {
      ...WITH_ARBITER,
      nodeCount: 3,
      faults: [
        ['partition', 1],
        ['arbiter-away', 1],
      ],
    },
    caughtAt: 3,
  },
  {
    name: 'non-holder-takes-over',
    bug: 'illegitimate-takeover',
    story: 'a replica takes over though the record does not name it',
    edits: [
      WITHOUT_POSITION,
      { file: 'cluster/epochs/claim-plan.ts', from: 'if (!hasEveryWrite) {', to: 'if (false) {' },
      {
        file: 'cluster/auto-failover/proof/proof.ts',
        from: '.includes(facts.nodeId) === false',
        to: '.length < 0',
      },
    ],
    plan: { ...WITH_ARBITER, faults: [['partition', 1]] },
    caughtAt: 1,
  },
  {
    name: 'fresh-version-with-an-old-verdict',
    bug: 'illegitimate-takeover',
    story: 'a replica judges one version of the record, and swaps on a later one',
    edits: [
      {
        file: 'cluster/epochs/epoch-claims.ts',
        from: 'this.#swapIn(swap.judged,',
        to: "this.#swapIn(await this.shared.register.read().then((fresh) => fresh.kind === 'current' ? fresh : swap.judged),",
      },
    ],
    plan: RACE_FOR_THE_RECORD,
    caughtAt: 117,
  },
  {
    name: 'conflict-retried-blindly',
    bug: 'illegitimate-takeover',
    story: 'a node that loses a swap sends the same record again, on the version of the winner',
    edits: [
      {
        file: 'cluster/record/leader-record-register.ts',
        from: 'arbiter.compareAndSwap(judged.version, encodeLeaderRecord(record), signal)',
        to:
          'arbiter.compareAndSwap(judged.version, encodeLeaderRecord(record), signal).then(async (first) => ' +
          "first.kind === 'swapped' ? first : " +
          'arbiter.compareAndSwap((await arbiter.read(signal))?.version ?? null, encodeLeaderRecord(record), signal))',
      },
    ],
    plan: RACE_FOR_THE_RECORD,
    caughtAt: 28,
  },
  {
    name: 'absent-means-free',
    bug: 'illegitimate-takeover',
    story: 'a replica takes over when it finds neither a primary nor a record',
    edits: [
      {
        file: TAKEOVER_PLAN,
        from: "if (reading.kind !== 'current') return",
        to:
          "if (reading.kind === 'absent' && facts.silentMs >= facts.timeoutMs && !peers.some(isPrimary)) " +
          "return { kind: 'take-over', judged: reading, replicas: [] }; if (reading.kind !== 'current') return",
      },
    ],
    plan: {
      ...WITH_ARBITER,
      faults: [
        ['partition', 2],
        ['arbiter-wiped', 1],
      ],
    },
    caughtAt: 114,
  },
  {
    name: 'rolled-back-holder-takes-over',
    bug: 'illegitimate-takeover',
    story: 'a holder takes over right after a restart, though its disk may have been rolled back',
    edits: [
      WITHOUT_POSITION,
      {
        file: 'cluster/auto-failover/proof/proof.ts',
        from: 'if (this.#isProven || record === null)',
        to: "if (facts.state === 'following') this.accept(); if (this.#isProven || record === null)",
      },
    ],
    plan: { ...WITH_ARBITER, faultMs: 2_000, faults: [['holder-set-back', 1]] },
    caughtAt: 1,
  },
  {
    name: 'successor-does-not-wait',
    bug: 'stale-node',
    story: "a successor answers while the old primary's leases still run",
    edits: [{ file: 'cluster/epochs/epoch-claims.ts', from: 'if (leftMs > 0)', to: 'if (false)' }],
    plan: { ...DRILLS_ONLY, arbiter: { readers: 3, drills: ['primary-returns-during-the-takeover'] } },
    caughtAt: 1,
  },
  {
    name: 'replaced-primary-only-warns',
    bug: 'stale-node',
    story: 'a primary that a holder may have replaced answers a plain read with a warning',
    edits: [
      {
        file: 'cluster/read-leases/leased-reads.ts',
        from: ' || leases.mayBeReplaced || leases.minAppliedLsn < 0;',
        to: ';',
      },
    ],
    plan: { ...DRILLS_ONLY, arbiter: { readers: 3, drills: ['primary-returns-during-the-takeover'] } },
    caughtAt: 1,
  },
  {
    name: 'one-holder-keeps-the-primary-in-step',
    bug: 'stale-node',
    story: 'a primary stays in step while one holder follows it, though the other has taken over',
    edits: [
      {
        file: LEASE_GRANTER,
        from: 'for (const nodeId of nodeIds) if (!this.#leases.isFollowedBy(nodeId)) return false; return true;',
        to: 'return nodeIds.length === 0 || this.#leases.isFollowed;',
      },
    ],
    plan: {
      ...DRILLS_ONLY,
      arbiter: { readers: 3, drills: ['one-replica-reaches-the-arbiter', 'primary-killed'] },
      nodeCount: 3,
    },
    caughtAt: 1,
  },
  {
    name: 'arbiter-error-demotes',
    bug: 'needless-outage',
    story: 'a primary steps down because the arbiter does not answer',
    edits: [
      {
        file: RECORD_KEEPER,
        from: 'if (!hasVersion(reading)) return false;',
        to: "if (!hasVersion(reading)) { if (known !== null) this.shared.fencing.fence('superseded', 'no arbiter'); return false; }",
      },
    ],
    plan: { ...DRILLS_ONLY, arbiter: { drills: ['arbiter-away'] } },
    caughtAt: 2,
  },
  {
    name: 'emptied-node-stays-a-holder',
    bug: 'needless-outage',
    story: 'a holder stays in the record because a node of its name is back, though with an empty disk',
    edits: [
      {
        file: HOLDER_PLAN,
        from: 'replica.isAwaited && !replica.isGone',
        to: 'replica.isAwaited && (!replica.isGone || replica.isReplaced)',
      },
    ],
    plan: { ...DRILLS_ONLY, arbiter: { drills: ['replica-emptied'] } },
    caughtAt: 1,
  },
  {
    name: 'local-writes-called-unacknowledged',
    bug: 'divergent-suffix',
    story: 'a tail counts as never acknowledged, though it holds writes that were answered at ack=local',
    edits: [
      {
        file: 'write/ack-bound-keeper.ts',
        from: 'this.#owedPauseMs = PAUSE_AFTER_LOCAL_MS; this.#options.file.set(undefined);',
        to: '',
      },
    ],
    plan: {
      ...WITH_ARBITER,
      acks: [
        ['step', 1],
        ['local', 3],
      ],
      faults: [['cut-off', 1]],
    },
    caughtAt: 3,
  },
  {
    name: 'undo-overwrites-later-writes',
    bug: 'lost-update',
    story: 'an undo takes back what a client wrote after the mistake',
    edits: [{ file: 'services/undo/undo-run.ts', from: 'changed.isWrittenLater = true;', to: ';' }],
    plan: drillPlan('primary-killed', { undoes: true }),
    caughtAt: 2,
  },
];
