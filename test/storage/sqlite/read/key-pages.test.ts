import SqliteDatabase, { type Database } from 'better-sqlite3';
import { expect } from 'chai';
import { boundsOf } from '../../../../lib/protocol/key-range.ts';
import { pageKeyOf } from '../../../../lib/protocol/pages.ts';
import { countKeys, readKeyPage } from '../../../../lib/storage/sqlite/read/key-pages.ts';
import { indexPages, createSchema } from '../../../../lib/storage/sqlite/format/schema.ts';
import type { KeyPageRequest, ListedRange } from '../../../../lib/storage/table/read/scans.ts';
import { prepareRowInsert } from '../../../../lib/storage/sqlite/format/row-columns.ts';
import { DamagedRowError } from '../../../../lib/storage/table/check/table-damage.ts';
import { renewChecksums } from '../../../support/damage-row.ts';
import { TEST_CLUSTER_ID } from '../store-suite.ts';
import { BOUND_BLOCKS } from '../worn-table.ts';

const NOW_MS = 1_000;
const EXPIRED_KEYS = 30_000;
const LIVE_KEYS = 2_000;

describe('listing a damaged row', () => {
  for (const detail of ['position', 'type', 'value'] as const) {
    it(`fails with the detail ${detail}, unless the page ends before the row`, () => {
      const database = new SqliteDatabase(':memory:');
      createSchema(database, TEST_CLUSTER_ID);
      for (const key of ['a', 'b']) {
        prepareRowInsert(database)({ key, value: '100', lsn: 1, expiresAtMs: null });
      }
      database.exec("UPDATE kv SET value = '900' WHERE key = 'b'");
      const page = { bounds: boundsOf({}), nowMs: NOW_MS, detail, isReverse: false, delimiter: undefined };
      const list = (limit: number) => readKeyPage(database, { ...page, limit, bytesMax: 99, prefix: '' });
      expect(list(1).entries).to.have.length(1);
      expect(() => list(2))
        .to.throw(DamagedRowError)
        .with.property('key', 'b');
      database.close();
    });
  }
});

describe('listing keys while few have expired', () => {
  it('reads only the index of keys, and the rows of the due blocks', () => {
    const queries: string[] = [];
    const database = new SqliteDatabase(':memory:', { verbose: (sql) => queries.push(String(sql)) });
    createSchema(database, TEST_CLUSTER_ID);
    database.exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 99)
      INSERT INTO kv SELECT 'k' || i, '', 0, ${NOW_MS} * i, NULL FROM n; ${BOUND_BLOCKS}`);
    renewChecksums(database);
    queries.length = 0;
    const range = { bounds: boundsOf({}), nowMs: NOW_MS };
    expect(countKeys(database, range).count).to.equal(98);
    readKeyPage(database, {
      ...range,
      limit: 9,
      detail: 'key',
      isReverse: false,
      delimiter: undefined,
      bytesMax: 0,
      prefix: '',
    });
    const steps = queries
      .filter((sql) => / kv | expiry_blocks /.test(sql))
      .flatMap((sql) => database.prepare<[], { detail: string }>(`EXPLAIN QUERY PLAN ${sql}`).all())
      .filter(({ detail }) => / kv| expiry_blocks/.test(detail));
    expect(steps).to.have.length.above(5);
    for (const { detail } of steps) {
      expect(detail).to.match(/^SEARCH \w+ USING (COVERING INDEX|INTEGER PRIMARY KEY)/);
    }
    expect(queries.join()).to.not.include('IS NOT TRUE');
    database.close();
  });
});

describe('listing keys while many expired keys wait for their deletion', () => {
  let database: Database;
  let rowsVisited: number;

  before(() => {
    database = new SqliteDatabase(':memory:');
    createSchema(database, TEST_CLUSTER_ID);
    const insert = database.prepare("INSERT INTO kv(key, value, lsn, expires_at_ms) VALUES (?, '', 0, ?)");
    for (let index = 0; index < EXPIRED_KEYS; index += 1) insert.run(`large/${index}`, NOW_MS);
    for (let index = 0; index < LIVE_KEYS; index += 1) insert.run(`live/${index}`, NOW_MS + 1);
    for (const prefix of ['large/', 'small/']) {
      insert.run(`${prefix}expired`, NOW_MS);
      insert.run(`${prefix}later`, NOW_MS + 1);
      insert.run(`${prefix}never`, null);
    }
    database.exec(BOUND_BLOCKS);
    renewChecksums(database);
    // This view hides the table, and counts the rows that queries look at.
    database.function('visit', (_key: unknown) => (rowsVisited += 1));
    database.exec('CREATE TEMP VIEW kv AS SELECT rowid AS rowid, * FROM main.kv WHERE visit(key)');
  });

  beforeEach(() => {
    rowsVisited = 0;
  });

  after(() => database.close());

  const rangeOf = (prefix: string): ListedRange => ({ bounds: boundsOf({ prefix }), nowMs: NOW_MS });

  function list(prefix: string): readonly unknown[] {
    const page = { limit: 10, detail: 'key', isReverse: false, delimiter: undefined, bytesMax: 0 } as const;
    return readKeyPage(database, { ...rangeOf(prefix), ...page, prefix }).entries;
  }

  it('lists a small prefix without reading all of them', () => {
    expect(list('small/')).to.deep.equal(['small/later', 'small/never']);
    expect(rowsVisited).to.be.within(1, EXPIRED_KEYS / 2);
  });

  it('lists a page of a large prefix without reading all of them', () => {
    expect(list('live/')).to.have.length(10);
    expect(rowsVisited).to.be.within(1, EXPIRED_KEYS / 2);
  });

  it('counts a small prefix without reading all of them', () => {
    expect(countKeys(database, rangeOf('small/')).count).to.equal(2);
    expect(rowsVisited).to.be.within(1, EXPIRED_KEYS / 2);
  });

  it('leaves them out of a large prefix', () => {
    expect(list('large/')).to.deep.equal(['large/later', 'large/never']);
    expect(countKeys(database, rangeOf('large/')).count).to.equal(2);
  });
});

describe('listing keys beside many that have expired', () => {
  const FOLDER_COUNT = 200;
  let database: Database;
  let searchCount: number;

  function create(expiringCount: number): void {
    database = new SqliteDatabase(':memory:', {
      verbose: (sql) => (searchCount += Number(String(sql).includes('expiry_blocks CROSS JOIN'))),
    });
    createSchema(database, TEST_CLUSTER_ID);
    indexPages(database);
    const insert = database.prepare("INSERT INTO kv(key, value, lsn, expires_at_ms) VALUES (?, '', 0, ?)");
    for (let index = 0; index < expiringCount; index += 1) insert.run(`session/${index}`, NOW_MS);
    for (let index = 0; index < FOLDER_COUNT; index += 1) {
      const expiry = index % 2 === 0 ? null : NOW_MS;
      insert.run(`user/${index}/name`, expiry);
      insert.run(`hash/${index}`, expiry);
      insert.run(pageKeyOf(`hash/${index}`, '0'.repeat(32)), null);
    }
    database.exec(BOUND_BLOCKS);
    renewChecksums(database);
    searchCount = 0;
  }

  afterEach(() => database.close());

  function expectHalfListed(prefix: string, more: Partial<KeyPageRequest>): void {
    const page = {
      limit: 1_000,
      detail: 'key',
      isReverse: false,
      delimiter: undefined,
      bytesMax: 0,
    } as const;
    const { entries } = readKeyPage(database, {
      bounds: boundsOf({ prefix }),
      nowMs: NOW_MS,
      prefix,
      ...page,
      ...more,
    });
    const numbers = entries.map((entry) =>
      Number((typeof entry === 'string' ? entry : entry.key).split('/')[1]),
    );
    expect(numbers).to.have.members(Array.from({ length: FOLDER_COUNT / 2 }, (_, index) => 2 * index));
  }

  it(`does not search the due blocks for each folder or large collection`, () => {
    create(600);
    expectHalfListed('user/', { delimiter: '/' });
    expectHalfListed('hash/', { pages: 'hidden' });
    expect(searchCount).to.be.within(2, 5);
  });

  it(`does not search the due blocks for a much smaller range`, () => {
    create(9_000);
    expectHalfListed('user/', {});
    expect(countKeys(database, { bounds: boundsOf({ prefix: 'user/' }), nowMs: NOW_MS }).count).to.equal(
      FOLDER_COUNT / 2,
    );
    expect(searchCount).to.equal(0);
  });
});
