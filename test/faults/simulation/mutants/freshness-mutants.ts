/** Takes away the rules of read replicas, of bounded reads, and of watches that end. */
import type { Edit, Mutant } from './mutant.ts';
import { AGING } from './plans.ts';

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
];
