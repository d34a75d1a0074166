import { hash } from 'node:crypto';
import Sqlite, { type Database } from 'better-sqlite3';
import { expect } from 'chai';
import {
  IdempotencyTable,
  DEFAULT_IDEMPOTENCY_BOUNDS,
} from '../../../../lib/storage/sqlite/write/idempotency-table.ts';
import { createSchema } from '../../../../lib/storage/sqlite/format/schema.ts';
import { IdempotencyFilter } from '../../../../lib/storage/sqlite/read/idempotency-filter.ts';
import { TEST_CLUSTER_ID } from '../store-suite.ts';

const idOf = (number: number): Buffer => hash('md5', String(number), 'buffer');
const numbers = (from: number, count: number): number[] =>
  Array.from({ length: count }, (_, index) => from + index);

describe('the table of first answers', () => {
  let database: Database;
  let table: IdempotencyTable;
  let lsn: number;
  beforeEach(() => {
    database = new Sqlite(':memory:');
    createSchema(database, TEST_CLUSTER_ID);
    table = new IdempotencyTable(database, DEFAULT_IDEMPOTENCY_BOUNDS);
    lsn = 0;
  });
  afterEach(() => database.close());

  const write = (ids: readonly number[]): void =>
    table.write(
      ids.map((id) => ({
        lsn: (lsn += 1),
        requestId: idOf(id),
        fingerprint: Buffer.alloc(8),
        outcome: '{}',
      })),
      1,
      { count: () => {} },
    );
  const lsns = (): unknown[] => database.prepare('SELECT lsn FROM answers ORDER BY lsn').pluck().all();

  it('replaces an answer that the primary has forgotten sooner', () => {
    write([7]);
    write(numbers(0, 40));
    expect(lsns()).to.deep.equal(numbers(2, 40));
  });

  it('goes on after the transaction with its first answer was rolled back', () => {
    database.exec('BEGIN');
    write([1]);
    database.exec('ROLLBACK');
    table.noteRollback();
    write([]);
    write([1]);
    expect(lsns()).to.deep.equal([2]);
  });

  it('has a filter that never denies an answer, also while it catches up, and then denies nearly all others', () => {
    write(numbers(0, 20_000));
    const filter = new IdempotencyFilter(database);
    for (let round = 0; round < 6; round += 1) {
      write([lsn]);
      filter.noteApplied();
      expect(filter.mayHave(idOf(lsn - 1))).to.equal(true);
      filter.catchUp();
      expect(numbers(0, lsn).filter((id) => !filter.mayHave(idOf(id)))).to.deep.equal([]);
    }
    expect(numbers(lsn, 1_000).filter((id) => filter.mayHave(idOf(id))).length).to.be.below(10);
  });
});
