/** Takes away the rules under which a primary answers a fill before its sync: see lib/write/fills/README.md. */
import type { Bug, Edit, Mutant } from './mutant.ts';
import { FILLING } from './plans.ts';

const QUEUE = 'write/group-commit.ts';

function mutantOf(name: string, bug: Bug, story: string, edit: Edit, caughtAt = 1): Mutant {
  return { name, bug, story, edits: [edit], plan: FILLING, caughtAt };
}

export const FILL_MUTANTS: readonly Mutant[] = [
  mutantOf('overwrite-taken-for-a-fill', 'B1', 'F1: an overwrite is answered before its sync', {
    file: 'write/fills/fill-rules.ts',
    from: 'table.storedRow(key) === undefined &&',
    to: '',
  }),
  mutantOf('key-filled-twice', 'B1', 'F1: a key whose fill is still queued counts as absent', {
    file: QUEUE,
    from: '!this.#isUnderWay(fill.keys)',
    to: 'true',
  }),
  mutantOf('fill-overtaken', 'B31', 'F2: a write goes ahead of the fills that rest in the queue', {
    file: QUEUE,
    from: 'this.#queue.push(entry);',
    to: 'if (this.#isAwaited) this.#queue.push(entry); else this.#queue.unshift(entry);',
  }),
  mutantOf(
    'fill-passed-over',
    'B31',
    'F2: a command that would delete a filled key believes a read that misses it',
    {
      file: 'redis/transactions/optimistic-run.ts',
      from: 'writes.size > 0 || mayMissFill ||',
      to: 'writes.size > 0 ||',
    },
  ),
  mutantOf(
    'fill-rests-for-ever',
    'B34',
    'F3: a fill is synced only with the next write',
    {
      file: QUEUE,
      from: 'clock.setTimer(FILL_REST_MS, resolve)',
      to: 'clock.setTimer(FILL_REST_MS, () => {})',
    },
    3,
  ),
  mutantOf('own-fill-missed', 'B34', 'F4: a gateway reads a key without waiting for its own fill', {
    file: 'redis/store/cluster.ts',
    from: 'if (filling !== undefined) await filling;',
    to: '',
  }),
];
