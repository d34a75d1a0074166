/**
 * Knows the rows that the batches of turns will leave, while those batches are being synced. The next caller can
 * work on such a row meanwhile. lib/write/turns/README.md has the rule, S6.
 */
import type { Environment } from '../env/environment.ts';
import { type Position, formatPosition } from '../protocol/position.ts';
import { derive, isDerived, putsPage } from '../protocol/requested-operation.ts';
import type { RowContent } from '../protocol/row.ts';
import { GUESSED_DEADLINE_ERROR_MS_MAX, provisionalPosition } from '../protocol/turn-document.ts';
import { isSameValue } from '../protocol/value.ts';
import type { ReadResult, Reads } from './read-api.ts';
import type { BatchWrite } from './write-api.ts';

/** The position of an expected row is provisional: no write ever has it. */
export interface ExpectedRow extends ReadResult {
  /** Resolves when the row's batch is synced on this node, or has failed. */
  readonly ended: Promise<void>;
}

export class ExpectedRows {
  readonly #environment: Pick<Environment, 'clock' | 'random'>;
  readonly #reads: Pick<Reads, 'read'>;
  readonly #rows = new Map<string, ExpectedRow>();

  constructor(environment: Pick<Environment, 'clock' | 'random'>, reads: Pick<Reads, 'read'>) {
    this.#environment = environment;
    this.#reads = reads;
  }

  /** Returns the expected rows of those keys that have one. */
  of(keys: Iterable<string>): ReadonlyMap<string, ExpectedRow> {
    const rows = new Map<string, ExpectedRow>();
    for (const key of keys) {
      const row = this.#rows.get(key);
      if (row !== undefined) rows.set(key, row);
    }
    return rows;
  }

  /** Expects the puts of a batch. Call the returned function when the batch is synced, or has failed. */
  expect(writes: readonly BatchWrite[]): () => void {
    // The next caller could not read the new pages of a large collection yet.
    if (writes.some(({ operation }) => putsPage(operation))) return () => {};
    const { clock, random } = this.#environment;
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    const position = provisionalPosition(random.uniform());
    for (const { operation } of writes) {
      const { key } = operation;
      const present = (): RowContent | undefined => {
        const row = this.#reads.read(key);
        return row && { ...row, key };
      };
      const put = isDerived(operation) ? derive(operation, present, clock.wallMs()) : operation;
      if (put === undefined || !('value' in put)) continue;
      this.#rows.set(key, { value: put.value, expiresAtMs: put.expiresAtMs ?? null, position, ended });
    }
    return () => {
      for (const { operation } of writes) {
        if (this.#rows.get(operation.key)?.ended === ended) this.#rows.delete(operation.key);
      }
      resolve();
    };
  }

  /**
   * Waits for the batches of the rows that a caller was given. Returns the caller's writes with real positions in
   * place of the provisional ones, or undefined if a row has turned out differently.
   */
  async confirm(
    writes: readonly BatchWrite[],
    given: ReadonlyMap<string, ExpectedRow>,
  ): Promise<readonly BatchWrite[] | undefined> {
    for (const { ended } of given.values()) await ended;
    const confirmed: BatchWrite[] = [];
    for (const write of writes) {
      const { operation, condition } = write;
      const expected = given.get(operation.key);
      if (expected === undefined || !namesOnly(condition.ifMatch, expected.position)) {
        confirmed.push(write);
        continue;
      }
      const row = this.#reads.read(operation.key);
      if (row === undefined || !isAsExpected(row, expected)) return undefined;
      confirmed.push({ operation, condition: { ...condition, ifMatch: [row.position] } });
    }
    return confirmed;
  }
}

function namesOnly(ifMatch: BatchWrite['condition']['ifMatch'], position: Position): boolean {
  return typeof ifMatch === 'object' && ifMatch.map(formatPosition).join() === formatPosition(position);
}

/** A lifetime begins only when the queue decides the batch, so its deadline may come a little later than expected. */
function isAsExpected(row: ReadResult, expected: ReadResult): boolean {
  const deadlineErrorMs = Math.abs((row.expiresAtMs ?? 0) - (expected.expiresAtMs ?? 0));
  return deadlineErrorMs <= GUESSED_DEADLINE_ERROR_MS_MAX && isSameValue(row.value, expected.value);
}
