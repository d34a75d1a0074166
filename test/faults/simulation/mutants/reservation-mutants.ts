/** Takes away the rules under which callers reserve keys: see lib/write/locks/README.md. */
import type { Mutant } from './mutant.ts';
import { CONTENDED_KEYS } from './plans.ts';

export const RESERVATION_MUTANTS: readonly Mutant[] = [
  {
    name: 'reservation-never-expires',
    bug: 'needless-outage',
    story: 'the primary keeps a key for a gateway that has died',
    edits: [{ file: 'write/locks/kept-reservations.ts', from: 'this.resume(id)?.end()', to: '{}' }],
    plan: CONTENDED_KEYS,
    caughtAt: 1,
  },
  {
    name: 'keys-taken-one-by-one',
    bug: 'needless-outage',
    story: 'a caller holds one key while it waits for the next',
    edits: [
      {
        file: 'write/locks/lock-table.ts',
        from: 'this.#enqueue(reservation, keys);',
        to: `this.#enqueue(reservation, keys.slice(0, 1));
          if (!this.#isFirst(reservation)) {
            await new Promise((resolve) => {
              reservation.onFree = resolve;
              this.#options.clock.setTimer(RESERVATION_WAIT_MS_MAX, resolve);
            });
          }
          this.#enqueue(reservation, keys);`,
      },
    ],
    plan: CONTENDED_KEYS,
    caughtAt: 1,
  },
];
