/** Takes away the rules of read replicas, of bounded reads, and of watches that end. */
import type { Edit, Mutant } from './mutant.ts';
import { AGING, PROMOTED_READERS, STOPPED_UPSTREAMS } from './plans.ts';

const READS = 'services/freshness/current-reads.ts';

function mutantOf(name: string, story: string, edit: Edit, caughtAt = 1): Mutant {
  return { name, bug: 'stale-node', story, edits: [edit], plan: AGING, caughtAt };
}

export const FRESHNESS_MUTANTS: readonly Mutant[] = [
  mutantOf(
    'bound-doubled',
    'a node answers from data that is up to twice as old as the bound',
    {
      file: 'services/freshness/decide-read.ts',
      from: 'knowledge.ageMs < level',
      to: 'knowledge.ageMs < 2 * level',
    },
    3,
  ),
  mutantOf(
    'age-counted-from-the-answer',
    'a node counts its age from when it has caught up, not from its question',
    {
      file: READS,
      from: 'at: askedAt,',
      to: 'at: instantOf(clock),',
    },
    2,
  ),
  mutantOf(
    'confirmed-without-a-lease',
    'a node takes its data for current although its question has failed',
    {
      file: READS,
      from: 'if (this.#passes(ALL_WRITES)) {',
      to: 'if (true) {',
    },
    2,
  ),
  mutantOf(
    'question-not-passed-on',
    'a replica without a lease answers a question with its own position',
    {
      file: READS,
      from: 'if (this.#routing.followedPrimaryUrl() !== undefined) {',
      to: 'if (this.#routing.followedPrimaryUrl() !== undefined) { return { position: this.#reads.visiblePosition(), isSure: true };',
    },
    3,
  ),
  mutantOf('watch-never-ends', 'a node that is cut off keeps its watches open', {
    file: 'http/data/watch-currency.ts',
    from: 'throw this.#current.refusal();',
    to: 'return Infinity;',
  }),
  {
    ...mutantOf('read-replica-joins', 'a read replica becomes a member when its upstream is promoted', {
      file: 'cluster/membership/replica-role.ts',
      from: 'if (!this.isUndecided) return;',
      to: '',
    }),
    bug: 'wrong-successor',
  },
  {
    name: 'read-replica-leased',
    bug: 'needless-outage',
    story: 'a read replica gets a lease, so that writes wait for it',
    edits: [
      {
        file: 'cluster/replication/confirmation-sender.ts',
        from: ' && this.#options.replicaRole?.isReadReplica !== true',
        to: '',
      },
      { file: 'cluster/read-leases/lease-granter.ts', from: ' || !counts', to: '' },
    ],
    plan: AGING,
    caughtAt: 1,
  },
  {
    name: 'read-replica-promoted',
    bug: 'wrong-successor',
    story: 'a read replica becomes the primary without force',
    edits: [
      {
        file: 'cluster/promotion/promotion.ts',
        from: "isReadReplica: this.shared.facts.replicaRole === 'read-replica',",
        to: '',
      },
      {
        file: 'cluster/promotion/promotion-plan.ts',
        from: 'primary.members.every(({ nodeId }) => nodeId !== own.nodeId)',
        to: 'false',
      },
      {
        file: 'cluster/promotion/promotion-requests.ts',
        from: '!this.shared.members.all.some((member) => member.nodeId === state.nodeId)',
        to: 'false',
      },
    ],
    plan: PROMOTED_READERS,
    caughtAt: 1,
  },
  {
    name: 'read-replica-stays',
    bug: 'stale-node',
    story: 'a read replica keeps an upstream that has stopped',
    edits: [
      {
        file: 'cluster/peers/node-facts.ts',
        from: 'return this.isLeftBehind || silentMs >=',
        to: "return this.replicaRole === 'read-replica' ? false : this.isLeftBehind || silentMs >=",
      },
    ],
    plan: STOPPED_UPSTREAMS,
    caughtAt: 9,
  },
];
