import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import SqliteDatabase, { type Database } from 'better-sqlite3';
import { expect } from 'chai';
import { boundsOf } from '../../../../lib/protocol/key-range.ts';
import type { DataOperation } from '../../../../lib/protocol/operation.ts';
import type { StoredRow } from '../../../../lib/protocol/row.ts';
import {
  SqliteStore,
  createSqliteDatabase,
  rewindSqliteDatabase,
} from '../../../../lib/storage/sqlite/sqlite-store.ts';
import { loadTable } from '../../../../lib/storage/sqlite/write/table-loader.ts';
import { SCAN_SPAN_MS } from '../../../../lib/storage/table/expiry/expiry-schedule.ts';
import { makeTemporaryDirectory } from '../../../env/temporary-directory.ts';
import { LogWriter, del, put } from '../../../support/log-writer.ts';
import { TEST_CLUSTER_ID } from '../store-suite.ts';
import { BACK_TO_FORMAT_13 } from '../worn-table.ts';

const START_MS = 1_700_000_000_000;

describe('the expiry blocks of a store', () => {
  let directory: Awaited<ReturnType<typeof makeTemporaryDirectory>>;
  let path: string;
  let store: SqliteStore;
  let log: LogWriter;
  let nowMs: number;

  beforeEach(async () => {
    directory = await makeTemporaryDirectory();
    path = join(directory.path, 'table.sqlite');
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    store = await SqliteStore.open({ path });
    log = new LogWriter();
    nowMs = START_MS;
    await store.apply([log.beginEpoch(1)]);
  });
  afterEach(async () => {
    await store.close();
    await directory.remove();
  });

  const write = (operations: readonly DataOperation[]): Promise<void> =>
    store.apply([{ ...log.write(...operations), wallMs: nowMs }]);
  const keysOf = (count: number): string[] => Array.from({ length: count }, (_, index) => `k${index}`);
  const dueKeys = async (): Promise<string[]> => (await store.dueKeys(nowMs, 100_000)).map(({ key }) => key);
  const liveCount = async (): Promise<number> =>
    (await store.scan('countKeys', { bounds: boundsOf({}), nowMs })).count;

  function inFile<Result>(use: (database: Database) => Result): Result {
    const database = new SqliteDatabase(path);
    try {
      return use(database);
    } finally {
      database.close();
    }
  }

  const bounds = (): unknown[] =>
    inFile((database) => database.prepare('SELECT DISTINCT earliest_ms FROM expiry_blocks').pluck().all());

  async function whileClosed(change: () => unknown): Promise<void> {
    await store.close();
    await change();
    store = await SqliteStore.open({ path });
  }

  async function scrub(): Promise<void> {
    while ((await store.checkRows()) === undefined);
  }

  it('stay as they are when keys are renewed, and rise once they are due', async () => {
    await write(keysOf(100).map((key) => put(key, 'v', START_MS + 10)));
    await write(keysOf(100).map((key) => put(key, 'v', START_MS + 20)));
    expect(bounds()).to.deep.equal([START_MS + 10]);
    nowMs += 10;
    await write([put('other', 'v')]);
    expect(bounds()).to.deep.equal([START_MS + 20]);
  });

  it('rise a limited number at a time, also behind blocks whose expired rows remain', async () => {
    await write(keysOf(10_000).map((key) => put(key, 'v', START_MS + 1)));
    await write(
      [put('renewed', 'v', START_MS + 2), ...keysOf(64).map((key) => put(`p${key}`, 'v'))].toReversed(),
    );
    await write([put('renewed', 'v', START_MS + 9)]);
    nowMs += 2;
    await write([put('other', 'v')]);
    expect(bounds()).to.have.members([START_MS + 1, START_MS + 2]);
    await write([put('other', 'v')]);
    expect(bounds()).to.have.members([START_MS + 1, START_MS + 9]);
  });

  it('go with their last row, long before they are due', async () => {
    await write(keysOf(100).map((key) => put(key, 'v', 2 * START_MS)));
    await write(keysOf(100).map(del));
    expect(bounds()).to.deep.equal([]);
  });

  it('are mended by the scrub if they are too high or missing', async () => {
    await write(keysOf(100).map((key) => put(key, 'v', START_MS + 1)));
    const damage =
      'UPDATE expiry_blocks SET earliest_ms = 2 * earliest_ms; DELETE FROM expiry_blocks WHERE block = 1';
    await whileClosed(() => inFile((database) => database.exec(damage)));
    nowMs += 1;
    await scrub();
    expect(await liveCount()).to.equal(0);
    expect(await dueKeys()).to.have.members(keysOf(100));
  });

  for (const tree of ['expiry_blocks', 'expiry_blocks_by_time']) {
    for (const [finder, find] of [
      ['the scrub', scrub],
      ['a write', () => write([put('early', 'v', START_MS)])],
    ] as const) {
      it(`survive a flipped bit in ${tree} that ${finder} meets`, async () => {
        await write([put('k', 'v', START_MS + 1)]);
        await whileClosed(() => {
          const select = 'SELECT rootpage FROM sqlite_schema WHERE name = ?';
          const page = inFile((database) => database.prepare<[string], number>(select).pluck().get(tree)!);
          const file = readFileSync(path);
          // The only cell is at the page's end, and ends with the bound's six bytes.
          file[page * 4_096 - 6]! ^= 2;
          writeFileSync(path, file);
        });
        await find();
        nowMs += 1;
        expect(await dueKeys()).to.include('k');
        expect(inFile((database) => database.pragma('integrity_check', { simple: true }))).to.equal('ok');
      });
    }
  }

  it('match a model through restarts, vacuums, snapshots, loads, rewinds and the migration', async function () {
    this.timeout(60_000);
    let seed = 1;
    const random = (below: number): number => (seed = (seed * 48_271) % 0x7fffffff) % below;
    const isOver = ({ expiresAtMs }: StoredRow): boolean => (expiresAtMs ?? Infinity) <= nowMs;
    const copy = join(directory.path, 'copy.sqlite');

    const someWrites = (count: number): DataOperation[] =>
      Array.from({ length: count }, () => {
        const [key, kind] = [`k${random(3_000)}`, random(10)];
        if (kind < 3) return kind === 0 ? put(key, 'permanent') : del(key);
        return put(key, 'v'.repeat(random(300)), nowMs + random((kind < 4 ? 1 : 40) * SCAN_SPAN_MS));
      });

    async function load(): Promise<void> {
      async function* pages() {
        for (const [key, row] of log.fold()) {
          yield [{ ...row, key: Buffer.from(key), value: Buffer.from(row.value), isBinary: false }];
        }
      }
      await loadTable(copy, store.applied, pages());
      await whileClosed(() => renameSync(copy, path));
    }

    async function rewind(): Promise<void> {
      const { lsn, chain, history } = log;
      const keys = keysOf(3_000);
      await write(keys.map(del));
      log.batches.pop();
      Object.assign(log, { lsn, chain });
      const rows = Array.from(log.fold(), ([key, row]) => ({ key, ...row }));
      await whileClosed(() => rewindSqliteDatabase(path, { point: { lsn, chain }, history, keys, rows }));
    }

    const events = [
      () => whileClosed(() => inFile((database) => database.exec('VACUUM'))),
      () => whileClosed(() => inFile((database) => database.exec(BACK_TO_FORMAT_13))),
      async () => {
        await (
          await store.exportSnapshot(copy)
        ).sha256;
        await whileClosed(() => renameSync(copy, path));
      },
      load,
      rewind,
    ];
    await write(someWrites(3_000));
    for (let round = 0; round < 8 * events.length; round += 1) {
      await write(someWrites(300));
      if (round % 8 === 0) await events[round / 8]!();
      nowMs += random(round % 2 === 0 ? 10_000 : SCAN_SPAN_MS);
      const rows = [...log.fold()];
      const expired = rows.filter(([, row]) => isOver(row)).map(([key]) => key);
      expect(await liveCount(), `round ${round}`).to.equal(rows.length - expired.length);
      const found = new Set<string>();
      for (let keys = await dueKeys(); keys.length > 0; keys = await dueKeys()) {
        await write(keys.map(del));
        for (const key of keys) {
          expect(found.has(key) || !found.add(key), `${key} expires twice`).to.equal(false);
        }
      }
      expect([...found].toSorted(), `round ${round}`).to.deep.equal(expired.toSorted());
    }
  });
});
