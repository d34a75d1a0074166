import Database from 'better-sqlite3';
import { expect } from 'chai';
import { requestIdsOf } from '../../../../lib/http/request/request-ids.ts';
import { IdempotencyTable } from '../../../../lib/storage/sqlite/write/idempotency-table.ts';

const COUNT_MAX = 1_000;
const keysOf = (count: number, keyOf: (number: number) => string): string[] =>
  Array.from({ length: count }, (_, index) => keyOf(index + 1));
const counted = (caller: string, count: number): string[] => keysOf(count, (number) => `${caller}-${number}`);
const random = (count: number): string[] => keysOf(count, (number) => `${number}-random`);

describe('a table with too many idempotency records', () => {
  let database: Database.Database;
  let table: IdempotencyTable;
  let lsn: number;

  beforeEach(() => {
    database = new Database(':memory:');
    database.exec(
      'CREATE TABLE answers(lsn INTEGER PRIMARY KEY, request_id BLOB UNIQUE, fingerprint, outcome, wall_ms)',
    );
    lsn = 0;
    reopen();
  });
  afterEach(() => database.close());

  function reopen(): void {
    table = new IdempotencyTable(database, { keptMs: 1_000, countMax: COUNT_MAX });
  }

  const idOf = (key: string): Buffer => Buffer.from(requestIdsOf(key).requestId, 'hex');

  function write(keys: readonly string[], transactionSize = 50): void {
    for (let start = 0; start < keys.length; start += transactionSize) {
      const records = keys
        .slice(start, start + transactionSize)
        .map((key) => ({ lsn: (lsn += 2), requestId: idOf(key), fingerprint: Buffer.alloc(8), outcome: '' }));
      table.write(records, 0, { count: () => {} });
    }
    expect(database.prepare('SELECT count(*) FROM answers').pluck().get()).to.be.at.most(COUNT_MAX);
  }

  function kept(keys: readonly string[]): string[] {
    const find = database.prepare('SELECT 1 FROM answers WHERE request_id = ?');
    return keys.filter((key) => find.get(idOf(key)) !== undefined);
  }

  for (const transactionSize of [1, 50, 5_000]) {
    it(`drops those of a busy caller, in transactions of ${transactionSize}`, () => {
      const [quiet, busy] = [[...random(200), ...counted('order', 100)], counted('gateway', 5_000)];
      write([...quiet, ...busy], transactionSize);
      expect(kept(quiet)).to.deep.equal(quiet);
      expect(kept(busy)).to.deep.equal(busy.slice(-700));
    });
  }

  it('drops those of many busy callers, also of one that has ended before a restart', () => {
    write([...random(100), ...counted('ended', 900)]);
    reopen();
    write(keysOf(8_000, (number) => `client ${number % 40}-${number}`));
    expect([kept(random(100)).length, kept(counted('ended', 900)).length < 250]).to.deep.equal([100, true]);
  });

  it("keeps a busy caller's newest records, although those of others fill the table", () => {
    write([...random(COUNT_MAX), ...counted('gateway', 2_000)]);
    expect(kept(counted('gateway', 2_000).slice(-COUNT_MAX / 2))).to.have.length(COUNT_MAX / 2);
    expect(kept(random(COUNT_MAX).slice(-COUNT_MAX / 3))).to.have.length(333);
  });

  it('drops the oldest if no series is busy', () => {
    const keys = random(3_000).flatMap((key, index) =>
      index % 10 === 0 ? [key, `order-${index + 1}`] : key,
    );
    write(keys);
    expect(kept(keys)).to.deep.equal(keys.slice(-COUNT_MAX));
  });
});
