/**
 * Checks the position that a read takes from the table. Its row has no checksum, and a copy with a wrong position or
 * cluster id would be restored wrongly. The store knows every state that the table has had during the read.
 */
import type { AppliedState } from '../../table/store.ts';
import { DamagedTableError } from '../../table/check/table-damage.ts';

type State = Pick<AppliedState, 'clusterId' | 'lsn' | 'chain'>;

export class KnownStates {
  /** The last two, because the transaction for the second may still be running. */
  #latest: readonly State[];
  readonly #reads = new Set<State[]>();

  constructor(opened: State) {
    this.#latest = [opened];
  }

  /** Call this before a transaction that takes the table from `applied` to `next`. */
  noteTransaction(applied: State, next: State): void {
    this.#latest = [applied, next];
    for (const states of this.#reads) states.push(next);
  }

  /** @throws DamagedTableError if the result's `lsn`, `chain` and `clusterId`, as far as it has them, are of no state. */
  async check<Result>(read: () => Promise<Result>): Promise<Result> {
    const states = [...this.#latest];
    this.#reads.add(states);
    const result = await read().finally(() => this.#reads.delete(states));
    const found = Object(result) as Partial<State>;
    const matches = (state: State): boolean =>
      (['clusterId', 'lsn', 'chain'] as const).every(
        (field) => !(field in found) || found[field] === state[field],
      );
    if (!states.some(matches)) throw new DamagedTableError('its position is not the one that it was given');
    return result;
  }
}
