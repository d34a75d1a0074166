import SqliteDatabase from 'better-sqlite3';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { boundsOf } from '../../../../lib/protocol/key-range.ts';
import { PAGE_ID_LENGTH, PAGE_MARK } from '../../../../lib/protocol/pages.ts';
import { readKeyPage } from '../../../../lib/storage/sqlite/read/key-pages.ts';
import { keysInRowOrder } from '../../../../lib/storage/table/read/row-order.ts';
import type { RowRange } from '../../../../lib/storage/table/read/row-usage.ts';
import type { Scanner } from '../../../../lib/storage/table/read/scans.ts';
import { createSchema, indexPages } from '../../../../lib/storage/sqlite/format/schema.ts';
import { renewChecksums } from '../../../support/damage-row.ts';
import { scannerOf } from '../scanner-of.ts';
import { TEST_CLUSTER_ID } from '../store-suite.ts';
import { BOUND_BLOCKS } from '../worn-table.ts';

const NOW_MS = 100;

function newTable(): {
  database: SqliteDatabase.Database;
  reads: Scanner;
  insert: SqliteDatabase.Statement;
} {
  const database = new SqliteDatabase(':memory:');
  createSchema(database, TEST_CLUSTER_ID);
  indexPages(database);
  const reads = scannerOf(database);
  const insert = database.prepare(
    "INSERT OR IGNORE INTO kv(key, value, lsn, expires_at_ms) VALUES (?, '', ?, ?)",
  );
  return { database, reads, insert };
}

describe('listing keys in row order', () => {
  it('goes on from slice to slice, and lists only a range with many of the rows', async () => {
    const { database, reads, insert } = newTable();
    const keys = Array.from(
      { length: 70_000 },
      (_, index) => `${index % 7 < 5 ? 'a' : 'b'}/${(index * 7_919) % 70_001}`,
    );
    database.transaction(() => keys.forEach((key) => insert.run(key, 1, null)))();
    insert.run('b/expired', 1, NOW_MS);
    insert.run(`b/root${PAGE_MARK}${'0'.repeat(PAGE_ID_LENGTH)}`, 1, null);
    const list = async (prefix: string, limit: number): Promise<string[]> => {
      const listed: string[] = [];
      let rows: RowRange | undefined;
      do {
        const slice = await reads.scan('storedKeys', {
          bounds: boundsOf({ prefix }),
          nowMs: NOW_MS,
          rows,
          limit,
        });
        listed.push(...slice.keys);
        rows = slice.next;
      } while (rows !== undefined);
      return listed;
    };
    const expected = keys.filter((key) => key.startsWith('b/'));
    for (const limit of [999, 10_000]) expect(await list('b/', limit)).to.deep.equal(expected);
    expect(await list('b/123', 999)).to.deep.equal([]);
  });

  it('gives the same keys as a listing in key order', async () => {
    const name = fc.string({ unit: fc.constantFrom('a', 'b', '\0', 'é'), minLength: 1, maxLength: 4 });
    const key = fc.oneof(
      name,
      name.map((root) => root + PAGE_MARK + '0'.repeat(PAGE_ID_LENGTH)),
    );
    const rows = fc.array(fc.tuple(key, fc.nat(12), fc.constantFrom(null, NOW_MS, NOW_MS + 1)), {
      minLength: 40,
      maxLength: 90,
    });
    const property = fc.asyncProperty(rows, fc.constantFrom('', 'a', 'é'), async (list, prefix) => {
      const { database, reads, insert } = newTable();
      for (const row of list) insert.run(...row);
      database.exec(BOUND_BLOCKS);
      renewChecksums(database);
      const range = { bounds: boundsOf({ prefix }), nowMs: NOW_MS, throughLsn: 10 };
      const pages = [];
      for await (const found of keysInRowOrder(reads, { ...range, limit: 3 }, 7)) pages.push(found);
      const page = {
        limit: 99,
        detail: 'key',
        isReverse: false,
        delimiter: undefined,
        bytesMax: 0,
        prefix,
      } as const;
      const expected = readKeyPage(database, { ...range, ...page, pages: 'hidden' }).entries;
      const keys = expected.map((entry) => (typeof entry === 'string' ? entry : entry.key));
      expect(pages.flatMap(({ entries }) => entries.map((entry) => entry.key))).to.have.members(keys);
      database.close();
    });
    await fc.assert(property, { numRuns: 30 });
  });

  it('follows the rows, and skips a key that has taken the row id of a deleted one', async () => {
    const { database, reads, insert } = newTable();
    for (const key of ['a3', 'a1', 'a2']) insert.run(key, 1, null);
    const keys = [];
    for await (const { entries } of keysInRowOrder(reads, {
      bounds: boundsOf({ prefix: 'a' }),
      nowMs: undefined,
      throughLsn: 1,
      limit: 1,
    })) {
      keys.push(...entries.map(({ key }) => key));
      database.exec("DELETE FROM kv WHERE key = 'a2'");
      insert.run('other', 2, null);
    }
    expect(keys).to.deep.equal(['a3', 'a1']);
    database.close();
  });
});
