/** Takes away the rules under which a primary answers a fill before its sync: see lib/write/fills/README.md. */
import type { Bug, Edit, Mutant } from './mutant.ts';
import { FILLING } from './plans.ts';

const QUEUE = 'write/group-commit.ts';

function mutantOf(name: string, bug: Bug, story: string, edit: Edit, caughtAt = 1): Mutant {
  return { name, bug, story, edits: [edit], plan: FILLING, caughtAt };
}

export const FILL_MUTANTS: readonly Mutant[] = [
  mutantOf('overwrite-taken-for-a-fill', 'premature-ack', 'an overwrite is answered before its sync', {
    file: 'write/fills/fill-rules.ts',
    from: 'table.storedRow(key) === undefined &&',
    to: '',
  }),
  mutantOf(
    'key-filled-twice',
    'premature-ack',
    'a key whose fill is still queued counts as absent',
    {
      file: QUEUE,
      from: '!this.#isUnderWay(fill.keys)',
      to: 'true',
    },
    29,
  ),
  mutantOf('fill-overtaken', 'lost-update', 'a write goes ahead of the fills that wait in the queue', {
    file: QUEUE,
    from: 'this.#queue.push(entry);',
    to: 'if (this.#isAwaited) this.#queue.push(entry); else this.#queue.unshift(entry);',
  }),
  mutantOf('fill-queued-for-ever', 'stale-node', 'a fill is synced only with the next write or read', {
    file: QUEUE,
    from: 'clock.setTimer(FILL_PAUSE_MS, resolve)',
    to: 'clock.setTimer(FILL_PAUSE_MS, () => {})',
  }),
  mutantOf(
    'fill-passed-over',
    'lost-update',
    'the primary answers a read without the fill that waits in its queue',
    {
      file: QUEUE,
      from: 'this.#unshownFills.add(commit.fill!.keys, entry);',
      to: '',
    },
  ),
  mutantOf(
    'fill-missed-by-a-replica',
    'stale-node',
    'a replica reports a missing key without asking the primary',
    {
      file: 'services/fill-reads.ts',
      from: 'if (!asksPrimary) return undefined;',
      to: 'return undefined;',
    },
  ),
];
