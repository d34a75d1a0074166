import fs, { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Database } from 'better-sqlite3';
import { expect } from 'chai';
import { createSandbox } from 'sinon';
import { DiskFullError } from '../../../../lib/base/errors.ts';
import { GIB } from '../../../../lib/base/limits.ts';
import { RealDisk } from '../../../../lib/env/disk/real-disk.ts';
import { ExternalSort } from '../../../../lib/env/sort/external-sort.ts';
import { RunFile } from '../../../../lib/env/sort/run-file.ts';
import { formatPageIndex, pageKeyOf } from '../../../../lib/protocol/pages.ts';
import { digestByIndex, digestRows } from '../../../../lib/storage/sqlite/check/digest-rows.ts';
import {
  KEYED_ROW_FIELDS,
  type RowTuple,
  prepareRowInsert,
} from '../../../../lib/storage/sqlite/format/row-columns.ts';
import { SortedCopy } from '../../../../lib/storage/sqlite/copy/sorted-copy.ts';
import { SPARE_BYTES } from '../../../../lib/storage/sqlite/copy/sorted-rows.ts';
import { openWriter } from '../../../../lib/storage/sqlite/format/sqlite-connection.ts';
import { SqliteStore, createSqliteDatabase } from '../../../../lib/storage/sqlite/sqlite-store.ts';
import { findDamagedCollections } from '../../../../lib/storage/verify/damaged-collections.ts';
import { rejectionOf } from '../../../env/rejection.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

const PIECES = ['\0', '\x01', 'a', 'b', 'é', '\uffff', '😀', 'session/'];
const ROOT = formatPageIndex({ height: 1, entries: [['0'.repeat(32)]] });

describe('the rows of a table that are sorted by key', () => {
  const sandbox = createSandbox();
  let directory: string;
  let database: Database;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'shiplog-sorted-'));
    createSqliteDatabase(join(directory, 'store'), { clusterId: 'c'.repeat(32) });
    database = openWriter(join(directory, 'store'));
    let rowCount = 0;
    sandbox.stub(ExternalSort.prototype, 'isFull').get(() => (rowCount += 1) % 200 === 0);
  });

  afterEach(() => {
    sandbox.restore();
    syncBuiltinESMExports();
    database.close();
    rmSync(directory, { recursive: true });
  });

  function fill(seed: number): void {
    const random = new SeededRandom(seed);
    const text = (pieceCountMax: number): string =>
      Array.from({ length: random.below(pieceCountMax) }, () => random.pick(PIECES)).join('');
    const keyOf = (): string => random.pick(PIECES) + text(6);
    const keys = Array.from({ length: 3_000 }, () =>
      random.chance(0.05) ? pageKeyOf(keyOf(), '0'.repeat(32)) : keyOf(),
    );
    const valueOf = (): string | Buffer => {
      if (random.chance(0.002)) return 'ü'.repeat(random.below(700_000));
      if (random.chance(0.02)) return ROOT;
      return random.chance(0.2) ? Buffer.concat([random.bytes(random.below(90)), Buffer.of(0xff)]) : text(30);
    };
    const insert = prepareRowInsert(database);
    database.transaction(() => {
      for (const key of new Set(keys)) {
        const expiresAtMs = random.chance(0.5) ? null : random.below(3) * 2 ** 40;
        insert({ key, value: valueOf(), lsn: 1 + random.below(2 ** 20) * 2 ** 20, expiresAtMs });
      }
    })();
  }

  const copyOf = (prefix: string): Promise<SortedCopy> =>
    SortedCopy.of(database, { path: join(directory, 'copy'), prefix });
  const digestBySorting = (): Promise<unknown> => digestRows(database, () => {});

  for (const seed of [1, 2, 3]) {
    it(`are those that the index gives, for large and small prefixes (seed ${seed})`, async () => {
      fill(seed);
      const all = database
        .prepare<[], RowTuple>(`SELECT ${KEYED_ROW_FIELDS} FROM kv ORDER BY key`)
        .raw()
        .all();
      for (const prefix of ['', 'é', 'a\0', 'session/😀b', 'none']) {
        const copy = await copyOf(prefix);
        const rows: RowTuple[] = [];
        for (let isLast = false; !isLast;) {
          const page = await copy.nextPage({ readingId: 1 });
          rows.push(...page.rows);
          ({ isLast } = page);
        }
        await copy.close();
        expect(rows).to.deep.equal(all.filter(([key]) => key.startsWith(prefix)));
        expect(copy.table.rowCount).to.equal(all.length);
      }
    });

    it(`have the digest and the damaged collections that the index gives (seed ${seed})`, async () => {
      fill(seed);
      const expected = digestByIndex(database, () => {});
      const prepare = sandbox.spy(database, 'prepare');
      expect(await digestBySorting()).to.deep.equal(expected);
      expect(prepare.args.join()).not.to.match(/value[^;]*?expires_at_ms FROM kv ORDER BY key/);
      const roots = database
        .prepare<[string], string>('SELECT key FROM kv WHERE value = ?')
        .pluck()
        .all(ROOT);
      expect(expected).to.have.deep.property('damagedCollections', findDamagedCollections(database, roots));
    });
  }

  it('do not hide from the digest that the index lacks a key', async () => {
    fill(1);
    const sound = await digestBySorting();
    const { rootpage } = database.prepare("SELECT rootpage FROM sqlite_schema WHERE name = 'kv'").get() as {
      rootpage: number;
    };
    // A second table on the same pages lets a row in without its index entry.
    database.unsafeMode().exec(`PRAGMA writable_schema = ON;
      INSERT INTO sqlite_schema VALUES ('table', 'twin', 'twin', ${rootpage}, 'CREATE TABLE twin(a, b, c, d, e)');
      PRAGMA writable_schema = RESET; INSERT INTO twin VALUES ('unindexed', '', 1, NULL, NULL)`);
    expect(await digestBySorting()).to.deep.equal(sound);
  });

  it('leave the digest to the index if the disk lacks room, at first or later', async () => {
    fill(1);
    const expected = digestByIndex(database, () => {});
    const create = sandbox.spy(RunFile, 'create');
    sandbox.stub(RealDisk.prototype, 'freeBytes').resolves(SPARE_BYTES).onFirstCall().resolves(GIB);
    expect(await digestBySorting()).to.deep.equal(expected);
    sandbox.stub(fs, 'statfsSync').returns({ bavail: 1, bsize: SPARE_BYTES } as fs.StatsFs);
    syncBuiltinESMExports();
    expect(await digestBySorting()).to.deep.equal(expected);
    expect(create.callCount).to.equal(1);
  });

  it('are given up before they take the room of the log', async () => {
    fill(1);
    sandbox.stub(RealDisk.prototype, 'freeBytes').resolves(SPARE_BYTES).onFirstCall().resolves(GIB);
    expect(await rejectionOf(copyOf(''))).to.be.instanceOf(DiskFullError);
    expect([database.inTransaction, readdirSync(directory).includes('copy')]).to.deep.equal([false, false]);
  });

  it("leave no file behind a crash that came before the file's name was removed", async () => {
    writeFileSync(join(directory, 'store.sort-7'), '');
    await (await SqliteStore.open({ path: join(directory, 'store') })).close();
    expect(readdirSync(directory)).not.to.include('store.sort-7');
  });
});
