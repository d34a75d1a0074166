import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Database } from 'better-sqlite3';
import { expect } from 'chai';
import * as fc from 'fast-check';
import type { ReadGate } from '../../lib/cluster/read-gate.ts';
import { UsageScans } from '../../lib/services/keys/usage-scans.ts';
import { pageKeyOf } from '../../lib/protocol/pages.ts';
import type { UsageDocument } from '../../lib/protocol/usage-document.ts';
import { openUnchecked } from '../../lib/storage/sqlite/format/sqlite-connection.ts';
import { createSqliteDatabase } from '../../lib/storage/sqlite/sqlite-store.ts';
import type { Scanner } from '../../lib/storage/table/read/scans.ts';
import { scannerOf } from '../storage/sqlite/scanner-of.ts';
import { TEST_CLUSTER_ID, range } from '../storage/sqlite/store-suite.ts';
import { effort } from '../support/effort.ts';

type Row = readonly [key: string, valueBytes: number, expiresAtMs: number | null];

const NOW_MS = 100;

describe('the usage of a prefix that is read in row order', () => {
  let directory: string;
  let database: Database;
  let sliceCounts: { byKey: number; byRow: number };
  const byRow: Scanner = {
    scan: (name, request) => {
      sliceCounts[name === 'usageSlice' ? 'byKey' : 'byRow'] += 1;
      return scannerOf(database).scan(name, request);
    },
  };
  const byKey: Scanner = {
    scan: async (name, request) => (name === 'usageSlice' ? byRow.scan(name, request) : (undefined as never)),
  };

  before(() => {
    directory = mkdtempSync(join(tmpdir(), 'shiplog-usage-'));
    createSqliteDatabase(join(directory, 'table'), { clusterId: TEST_CLUSTER_ID });
    database = openUnchecked(join(directory, 'table'), { readonly: false });
    database.exec('BEGIN');
  });

  after(() => {
    database.close();
    rmSync(directory, { recursive: true });
  });

  function fill(rows: readonly Row[]): void {
    database.exec('DELETE FROM kv');
    const insert = database.prepare('INSERT OR REPLACE INTO kv VALUES (?, ?, 1, ?, NULL)');
    for (const [key, valueBytes, expiresAtMs] of rows) insert.run(key, 'v'.repeat(valueBytes), expiresAtMs);
  }

  function measure(storeOf: () => Scanner, prefix = '', delimiter = '/'): Promise<UsageDocument> {
    sliceCounts = { byKey: 0, byRow: 0 };
    const source = { readableEngine: () => ({ store: storeOf(), table: { nowMs: () => NOW_MS } }) };
    const scans = new UsageScans(source as unknown as ReadGate);
    return scans.run({ prefix, delimiter, limit: 5 }, new AbortController().signal);
  }

  async function expectAsInKeyOrder(
    storeOf: () => Scanner,
    prefix?: string,
    delimiter?: string,
  ): Promise<void> {
    const expected = await measure(() => byKey, prefix, delimiter);
    expect(await measure(storeOf, prefix, delimiter)).to.deep.equal(expected);
  }

  it('is the same as in key order, for random keys, collections and expiry times (slow)', async () => {
    const unit = fc.constantFrom('a', 'b', '/', ':', '\0', '\uffff', '🚢');
    const name = fc.string({ unit, minLength: 1, maxLength: 7 });
    // No other key begins with a root's. In key order, such a key can part a root from the size of its pages.
    const root = fc.string({ unit, maxLength: 2 }).map((text) => `${text}#`);
    const page = fc.tuple(root, fc.nat(9)).map(([key, id]) => pageKeyOf(key, String(id).repeat(32)));
    const row = fc.tuple(
      fc.oneof({ weight: 30, arbitrary: name }, { weight: 3, arbitrary: page }, root),
      fc.nat(60),
      fc.constantFrom(null, NOW_MS, NOW_MS + 1),
    );
    await fc.assert(
      fc.asyncProperty(fc.integer(), fc.boolean(), async (seed, hasPages) => {
        const rows = fc.sample(fc.noBias(row), { seed, numRuns: 12_000 });
        fill(hasPages ? rows : rows.filter(([key]) => key.length < 20));
        for (const [prefix, delimiter] of [
          ['', '/'],
          ['', 'a:'],
          ['🚢', ':'],
        ]) {
          await expectAsInKeyOrder(() => byRow, prefix, delimiter);
          if (prefix === '') expect(sliceCounts.byKey).to.equal(1);
        }
      }),
      { numRuns: effort({ quick: 2, full: 8 }), endOnFailure: true },
    );
  });

  it('ends a slice early at large values', async () => {
    fill(range(7).map((index) => [`a/${index}`, 1_500_000, null]));
    await expectAsInKeyOrder(() => byRow);
    expect(sliceCounts).to.deep.equal({ byKey: 1, byRow: 3 });
  });

  it('is read in key order if few rows have the prefix', async () => {
    fill(
      range(2_000).map((index) => [
        `${index % 500 === 250 ? 'few' : 'many'}/${index}`,
        index % 500 === 250 ? 3_000_000 : 0,
        null,
      ]),
    );
    await expectAsInKeyOrder(() => byRow, 'few/');
    expect(sliceCounts).to.deep.equal({ byKey: 2, byRow: 1 });
  });

  it('goes on in key order if there are too many folders to hold', async () => {
    fill(range(23_000).map((index) => [`${index}/`, index % 7, null]));
    await expectAsInKeyOrder(() => byRow);
    expect(sliceCounts).to.deep.equal({ byKey: 23, byRow: 10 });
  });

  it('goes on in key order if the node replaces its table', async () => {
    fill(range(3_000).map((index) => [`a/${index}`, 1, null]));
    const replacement = { ...byRow };
    await expectAsInKeyOrder(() => (sliceCounts.byRow === 0 ? byRow : replacement));
    expect(sliceCounts).to.deep.equal({ byKey: 3, byRow: 1 });
  });
});
