/** The calls that read many keys give the right answer on a damaged table, or fail and note the damage. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import SqliteDatabase from 'better-sqlite3';
import { expect } from 'chai';
import { type PageRange, boundsOf } from '../../../../lib/protocol/key-range.ts';
import { NO_HINTS } from '../../../../lib/storage/sqlite/check/entry-check.ts';
import { RangeTallies } from '../../../../lib/storage/sqlite/check/range-tallies.ts';
import { SqliteStore, createSqliteDatabase } from '../../../../lib/storage/sqlite/sqlite-store.ts';
import type { KeyPageRequest } from '../../../../lib/storage/table/read/scans.ts';
import { DamagedRowError, DamagedTableError } from '../../../../lib/storage/table/check/table-damage.ts';
import { changeTable, flipBit, offsetsOf } from '../../../support/damage-row.ts';
import { LogWriter, del, put } from '../../../support/log-writer.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { TEST_CLUSTER_ID } from '../store-suite.ts';

const keysUnder = (prefix: string): string[] =>
  Array.from({ length: 600 }, (_, index) => `${prefix}${1_000 + index}`);
const KEY = 'b/1300';
const PAGE_BYTES = 4_096;

for (const isScanned of [true, false]) {
  describe(`a table that is damaged ${isScanned ? 'after' : 'before'} its first scan`, () => {
    let directory: string;
    let path: string;
    let log: LogWriter;
    let store: SqliteStore;

    beforeEach(async () => {
      directory = mkdtempSync(join(tmpdir(), 'shiplog-index-'));
      path = join(directory, 'store.sqlite');
      log = new LogWriter();
      createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
      store = await SqliteStore.open({ path });
      await store.apply([log.beginEpoch(1), log.write(put('first', 'x'))]);
      await store.close();
      // The later rows get the ids of an old table.
      changeTable(path, 'UPDATE kv SET rowid = 5000000000');
      store = await SqliteStore.open({ path });
      await store.apply([
        log.write(...['a/', 'b/', 'c/'].flatMap(keysUnder).map((key) => put(key, 'x'.repeat(100)))),
      ]);
      await store.close();
      store = await SqliteStore.open({ path });
      while (isScanned && (await store.checkRows()) === undefined);
    });
    afterEach(async () => {
      await store.close();
      rmSync(directory, { recursive: true });
    });

    function flipInKey(key: string, tree: 'index' | 'table', index: number, bit: number): void {
      for (const offset of offsetsOf(path, key, tree)) flipBit(path, offset + index, bit);
    }

    /** Lowers the number of entries in the page of `KEY`, and returns the key that was its last. */
    function cutPage(tree: 'index' | 'table'): string {
      const content = readFileSync(path);
      const offset = offsetsOf(path, KEY, tree).at(-1)!;
      const page = offset - (offset % PAGE_BYTES);
      const count = content.readUInt16BE(page + 3);
      const lastCell = page + content.readUInt16BE(page + 6 + 2 * count);
      flipBit(path, page + 4, Math.log2(count & -count));
      return /[abc]\/\d{4}/.exec(content.toString('latin1', lastCell, lastCell + 40))![0];
    }

    const list = (
      range: PageRange,
      request: Partial<KeyPageRequest> = {},
    ): Promise<{ entries: readonly unknown[] }> =>
      store.scan('keyPage', {
        bounds: boundsOf(range),
        nowMs: undefined,
        limit: 1_000,
        isReverse: false,
        detail: 'key',
        bytesMax: Infinity,
        prefix: '',
        delimiter: undefined,
        ...request,
      });
    const count = (range: PageRange): Promise<unknown> =>
      store.scan('countKeys', { bounds: boundsOf(range), nowMs: 0 });
    const copy = (prefix: string): Promise<unknown> => store.copyTable(join(directory, 'copy'), prefix);

    async function expectRefusal(call: Promise<unknown>): Promise<void> {
      expect(await call.catch((error: unknown) => error)).to.be.instanceOf(DamagedTableError);
      expect(store.damage.reason).to.be.a('string');
    }

    const FLIPS = {
      'a name that no key has': [2, 6],
      "another key's name": [5, 1],
      'a name beyond the range': [0, 4],
      "another key's name beyond the range": [0, 0],
    } as const;
    for (const [name, [index, bit]] of Object.entries(FLIPS)) {
      it(`refuses a listing in which an entry has ${name}`, async () => {
        flipInKey(KEY, 'index', index, bit);
        await expectRefusal(list({ prefix: 'b/' }));
      });
    }

    it('refuses a listing in which a wrong name keeps its place in the order', async () => {
      flipInKey('b/1309', 'index', 5, 1);
      await expectRefusal(list({ prefix: 'b/' }));
    });

    it('refuses a reverse listing that an entry ends early', async () => {
      flipInKey(KEY, 'index', 0, 1);
      await expectRefusal(list({ prefix: 'b/' }, { isReverse: true, delimiter: '-' }));
    });

    it('refuses a listing whose first entry has left the range', async () => {
      flipInKey('b/1000', 'index', 1, 0);
      await expectRefusal(list({ prefix: 'b/' }));
    });

    it('refuses a count that an entry ends early', async () => {
      flipInKey(KEY, 'index', 0, 4);
      await expectRefusal(count({ prefix: 'b/' }));
    });

    it('refuses a complete listing of a key that is cut out of the index, but not one of another range', async () => {
      await list({}, { isComplete: true, limit: 2_000 });
      const key = cutPage('index');
      expect((await list({ prefix: 'a/10' }, { isComplete: true })).entries).to.have.length(100);
      await expectRefusal(list({ prefix: key }, { isComplete: true }));
    });

    for (const tree of ['index', 'table'] as const) {
      it(`makes no copy of a key that is cut out of the ${tree}`, async () => {
        await expectRefusal(copy(cutPage(tree)));
      });
    }

    it('makes no copy of all rows if some are cut out, nor any copy afterwards', async () => {
      cutPage('table');
      await expectRefusal(copy(''));
      await expectRefusal(copy('a/1000'));
    });

    it('makes no copy of a large range that a row has left', async () => {
      flipInKey(KEY, 'table', 0, 4);
      await expectRefusal(copy('b/'));
    });

    for (const change of ['lsn = lsn - 1', 'chain = chain + 1', "cluster_id = 'other'"]) {
      it(`makes no copy and no snapshot with ${change}`, async () => {
        changeTable(path, `UPDATE applied SET ${change}`);
        await expectRefusal(isScanned ? copy('') : store.exportSnapshot(join(directory, 'snapshot')));
      });
    }

    it('makes no copy with damaged epochs', async () => {
      changeTable(path, 'UPDATE epochs_crc SET crc = crc + 1');
      await expectRefusal(copy(''));
    });

    it('hides no key whose expiry time has flipped, whether its block is due or not', async () => {
      changeTable(path, `UPDATE kv SET expires_at_ms = 1 WHERE key = '${KEY}'`);
      const failureOf = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error);
      const listing = (): Promise<unknown> => list({ prefix: 'b/' }, { nowMs: 2, detail: 'position' });
      expect(await failureOf(listing())).to.be.instanceOf(DamagedRowError);
      changeTable(path, `INSERT INTO expiry_blocks SELECT rowid / 32, 1 FROM kv WHERE key = '${KEY}'`);
      expect(await failureOf(listing())).to.be.instanceOf(DamagedRowError);
      const counting = store.scan('countKeys', { bounds: boundsOf({}), nowMs: 2 });
      expect(await failureOf(counting)).to.be.instanceOf(DamagedRowError);
    });

    it("lists no expired value whose block's bound is too high", async () => {
      await store.apply([log.write(put('b/1001', 'old', 1), put('b/1002', 'old', 1))]);
      changeTable(path, 'UPDATE expiry_blocks SET earliest_ms = 9');
      const { entries } = await list({ prefix: 'b/' }, { nowMs: 2, detail: 'value', limit: 2 });
      expect(entries.map((entry) => (entry as { key: string }).key)).to.deep.equal(['b/1000', 'b/1003']);
    });

    if (isScanned) {
      it('reads a key that is cut out of the index, and refuses to write it a second time', async () => {
        const key = cutPage('index');
        expect(store.get(key)?.value).to.have.length(100);
        // A repair makes the writer drop the sound page that it has cached.
        await store.repairRow({ row: { key: 'first', ...log.fold().get('first')! }, throughLsn: 0 });
        await expectRefusal(store.apply([log.write(del(key))]));
      });
    }
  });
}

describe('RangeTallies', () => {
  it('finds a sound index complete among inserts, deletes and rollbacks, and misses no row that is gone', () => {
    const random = new SeededRandom(159);
    const database = new SqliteDatabase(':memory:').exec('CREATE TABLE kv(key TEXT PRIMARY KEY)');
    const insert = database
      .prepare<[string], number>('INSERT OR IGNORE INTO kv VALUES (?) RETURNING rowid')
      .pluck();
    const remove = database
      .prepare<[string], [string, number]>("DELETE FROM kv WHERE key GLOB ? || '*' RETURNING key, rowid")
      .raw();
    const prefixOf = (): string => random.pick(['a', '\uffff', '😀']) + Math.floor(30 * random.uniform());
    const tallies = new RangeTallies();
    const check = (prefix: string): void => {
      for (let rest = tallies.check(database, NO_HINTS, boundsOf({ prefix })); rest;) {
        rest = tallies.check(database, NO_HINTS, rest);
      }
    };
    for (let number = 0; number < 40_000; number += 1) insert.get(`${prefixOf()}/${number}`);
    for (let round = 0; round < 150; round += 1) {
      database.exec('BEGIN');
      for (const [key, rowId] of remove.all(`${prefixOf()}/${round % 10}`)) {
        tallies.noteChange(key, rowId, -1);
      }
      for (let number = 0; number < 100; number += 1) {
        const key = `${prefixOf()}/${round}.${number}`;
        tallies.noteChange(key, insert.get(key)!, 1);
      }
      const isCommitted = random.chance(0.7);
      database.exec(isCommitted ? 'COMMIT' : 'ROLLBACK');
      tallies.endTransaction(isCommitted);
      if (round < 3) tallies.countRows(database);
      else check(prefixOf());
    }
    check('');
    database.exec("DELETE FROM kv WHERE key = (SELECT max(key) FROM kv WHERE key < 'b')");
    expect(() => check('a')).to.throw(DamagedTableError);
    database.close();
  });
});
