/** Takes away the rules under which callers reserve keys: see lib/write/reservations/README.md. */
import type { Mutant } from './mutant.ts';
import { CONTENDED_KEYS } from './plans.ts';

const RESERVATIONS = 'write/reservations/key-reservations.ts';

export const RESERVATION_MUTANTS: readonly Mutant[] = [
  {
    name: 'reservation-never-expires',
    bug: 'needless-outage',
    story: 'the primary keeps a key for a gateway that has died',
    edits: [{ file: RESERVATIONS, from: 'this.#kept.delete(id); this.end(reservation);', to: '' }],
    plan: CONTENDED_KEYS,
    caughtAt: 1,
  },
  {
    name: 'keys-taken-one-by-one',
    bug: 'needless-outage',
    story: 'a caller holds one key while it waits for the next',
    edits: [
      {
        file: RESERVATIONS,
        from: 'this.#count += 1;',
        to: `this.#count += 1;
          this.#enqueue(reservation, keys.slice(0, 1));
          if (!this.#isFirst(reservation)) {
            await new Promise((resolve) => {
              reservation.begin = resolve;
              reservation.timer = this.#environment.clock.setTimer(WAIT_MS_MAX, resolve);
            });
          }`,
      },
    ],
    plan: CONTENDED_KEYS,
    caughtAt: 1,
  },
];
