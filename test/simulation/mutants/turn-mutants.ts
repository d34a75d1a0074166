/** Takes away the rules under which callers reserve keys: see lib/write/turns/README.md. */
import type { Mutant } from './mutant.ts';
import { TAKING_TURNS } from './plans.ts';

const TURNS = 'write/turns/turns.ts';

export const TURN_MUTANTS: readonly Mutant[] = [
  {
    name: 'reservation-never-expires',
    bug: 'needless-outage',
    story: 'the primary keeps a key for a gateway that has died',
    edits: [{ file: TURNS, from: 'this.#kept.delete(id); this.end(turn);', to: '' }],
    plan: TAKING_TURNS,
    caughtAt: 1,
  },
  {
    name: 'keys-taken-one-by-one',
    bug: 'needless-outage',
    story: 'a caller holds one key while it waits for the next',
    edits: [
      {
        file: TURNS,
        from: 'this.#count += 1;',
        to: `this.#count += 1;
          this.#enqueue(turn, keys.slice(0, 1));
          if (!this.#isFirst(turn)) {
            await new Promise((resolve) => {
              turn.begin = resolve;
              turn.timer = this.#environment.clock.setTimer(WAIT_MS_MAX, resolve);
            });
          }`,
      },
    ],
    plan: TAKING_TURNS,
    caughtAt: 1,
  },
];
