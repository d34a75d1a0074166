import { join } from 'node:path';
import SqliteDatabase, { type Database } from 'better-sqlite3';
import { expect } from 'chai';
import { upgradeRequest } from '../../../lib/protocol/format-gate.ts';
import { boundsOf } from '../../../lib/protocol/key-range.ts';
import { PAGE_ID_LENGTH, PAGE_MARK } from '../../../lib/protocol/pages.ts';
import { SqliteStore, createSqliteDatabase } from '../../../lib/storage/sqlite/sqlite-store.ts';
import { LogWriter, answer, put } from '../../support/log-writer.ts';
import { makeTemporaryDirectory } from '../../env/temporary-directory.ts';
import { TEST_CLUSTER_ID } from './store-suite.ts';

const UPGRADE = { ...answer('0'), ...upgradeRequest('0'.repeat(32)) };

describe('the index of expiry buckets (slow)', () => {
  let directory: Awaited<ReturnType<typeof makeTemporaryDirectory>>;
  let path: string;
  let log: LogWriter;
  let store: SqliteStore;

  beforeEach(async () => {
    directory = await makeTemporaryDirectory();
    path = join(directory.path, 'table.sqlite');
    log = new LogWriter();
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    store = await SqliteStore.open({ path });
    await store.apply([log.beginEpoch(1), log.write(put('old', 'v', 5), put('late', 'v', 2 ** 40))]);
  });
  afterEach(async () => {
    await store.close();
    await directory.remove();
  });

  async function whileClosed<Result>(use: (database: Database) => Result): Promise<Result> {
    await store.close();
    const database = new SqliteDatabase(path);
    const result = use(database);
    database.close();
    store = await SqliteStore.open({ path });
    return result;
  }

  const describeFile = (): Promise<unknown[]> =>
    whileClosed((database) => [
      database.pragma('user_version', { simple: true }),
      database.pragma('integrity_check', { simple: true }),
      ...database.prepare("SELECT name FROM sqlite_schema WHERE name LIKE 'kv_by%'").pluck().all(),
    ]);
  const dueAt = async (nowMs: number): Promise<string[]> =>
    (await store.dueKeys(nowMs, undefined, 10)).map(({ key }) => key);

  it('replaces the old index only at the upgrade record, and finds old and new keys', async () => {
    expect(await describeFile()).to.deep.equal([2, 'ok', 'kv_by_deadline']);
    expect(await dueAt(10)).to.deep.equal(['old']);
    await store.apply([log.write(UPGRADE, put('beside', 'v', 6))]);
    expect(await dueAt(10)).to.deep.equal(['old', 'beside']);
    await store.apply([log.write(put('lock', 'v', 100), put('renewed', 'v', 100))]);
    await store.apply([log.write(put('renewed', 'v', 101))]);
    expect(await dueAt(100)).to.deep.equal(['lock']);
    expect(await describeFile()).to.deep.equal([13, 'ok', 'kv_by_expiry_bucket']);
    expect(await dueAt(101)).to.deep.equal(['old', 'beside', 'lock', 'renewed']);
  });

  it('is built later if a crash came between the upgrade record and the index', async () => {
    await store.apply([log.write({ ...UPGRADE, requestId: UPGRADE.requestId.replace(/0d$/, '08') })]);
    expect(await describeFile()).to.deep.equal([8, 'ok', 'kv_by_deadline']);
    await whileClosed((database) => database.pragma('user_version = 13'));
    expect(await dueAt(10)).to.deep.equal(['old']);
    await store.apply([log.write(put('k', 'v'))]);
    expect(await describeFile()).to.deep.equal([13, 'ok', 'kv_by_expiry_bucket']);
  });

  it('leaves expired keys out of listings and counts, whether few or many share their bucket', async () => {
    const nowMs = 2 ** 20 + 50;
    const list = async (limit: number): Promise<string[]> => {
      const page = {
        limit,
        detail: 'key',
        isReverse: false,
        delimiter: undefined,
        bytesMax: 0,
        prefix: '',
      } as const;
      return (await store.scan('keyPage', { bounds: boundsOf({}), nowMs, ...page })).entries.map(
        ({ key }) => key,
      );
    };
    await store.apply([log.write(UPGRADE, put('a', 'v', nowMs), put('b', 'v', nowMs + 1), put('c', 'v'))]);
    expect(await list(9)).to.deep.equal(['b', 'c', 'late']);
    await store.apply([
      log.write(...Array.from({ length: 500 }, (_, index) => put(`z${index}`, 'v', nowMs + 1))),
    ]);
    expect(await list(3)).to.deep.equal(['b', 'c', 'late']);
    expect((await store.scan('countKeys', { bounds: boundsOf({}), nowMs })).count).to.equal(503);
  });

  it('keeps its format at the first page of a collection', async () => {
    await store.apply([log.write(UPGRADE)]);
    await store.apply([log.write(put(`k${PAGE_MARK}${'0'.repeat(PAGE_ID_LENGTH)}`, 'v'))]);
    expect(store.hasHadPages).to.equal(true);
    expect(await describeFile()).to.deep.equal([13, 'ok', 'kv_by_expiry_bucket']);
  });

  it("gives the old index's space back over the next transactions", async () => {
    const keys = Array.from({ length: 12_000 }, (_, index) => `${index}`.padEnd(900, '.'));
    await store.apply([log.write(...keys.map((key) => put(key, '', 2 ** 40))), log.write(UPGRADE)]);
    expect(store.unusedBytes()).to.be.above(10_000_000);
    for (const key of ['a', 'b', 'c']) await store.apply([log.write(put(key, 'v'))]);
    expect(store.unusedBytes()).to.equal(0);
    expect(await whileClosed((database) => database.pragma('auto_vacuum', { simple: true }))).to.equal(1);
  });
});
