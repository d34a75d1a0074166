import { copyFileSync, existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import SqliteDatabase from 'better-sqlite3';
import { expect } from 'chai';
import { DiskFullError } from '../../../lib/base/errors.ts';
import { GIB, MIB } from '../../../lib/base/limits.ts';
import { type Logger, SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { createSqliteDatabase, SqliteStore } from '../../../lib/storage/sqlite/sqlite-store.ts';
import { vacuumOldTable } from '../../../lib/storage/table/vacuum-old-table.ts';
import { BINARY } from '../../support/binary-values.ts';
import { answer, del, LogWriter, put } from '../../support/log-writer.ts';
import { checked, range, TEST_CLUSTER_ID } from '../sqlite/store-suite.ts';

const KEYS = 1_000;
const RECORD = answer('a');

describe('a table that Shiplog 0.5 or earlier made', () => {
  let directory: string;
  let path: string;
  let log: LogWriter;
  let store: SqliteStore;
  let contentAtFirst: unknown;

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-vacuum-'));
    path = join(directory, 'table.sqlite');
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    new SqliteDatabase(path).exec('PRAGMA auto_vacuum = NONE; VACUUM').close();
    log = new LogWriter();
    store = await SqliteStore.open({ path });
    await store.apply([
      log.beginEpoch(1),
      log.write(...range(KEYS).map((index) => put(`key ${index}`, 'x'.repeat(1_000)))),
      log.write(put(`key ${KEYS - 1}`, BINARY, 1_800_000_000_000), RECORD),
    ]);
    await store.apply([log.write(...range(KEYS / 2).map((index) => del(`key ${index}`)))], {
      values: [{ id: 'renewed', value: 'value', lastLsn: log.lsn }],
      removedThroughLsn: 0,
    });
    contentAtFirst = content();
    await reopen(path);
  });

  afterEach(async () => {
    await store.close();
    await rm(directory, { recursive: true });
  });

  async function reopen(file: string): Promise<void> {
    await store.close();
    store = await SqliteStore.open({ path: file });
  }

  function content(): unknown {
    return {
      applied: store.applied,
      rows: range(KEYS).map((index) => store.get(`key ${index}`)),
      record: store.idempotencyRecordOf(Buffer.from(RECORD.requestId, 'hex'))!.lsn,
      renewed: store.renewedValue('renewed'),
    };
  }

  it('keeps its content through a vacuum, and shrinks after deletes from then on', async () => {
    const { size, ino } = statSync(path);
    const { writeLevel } = store;
    await vacuumOldTable(store, SILENT_LOGGER);
    await store.checkpoint();
    expect(statSync(path).size).to.be.below(size * 0.6);
    expect(statSync(path).ino, 'another file would look like a restored backup').to.equal(ino);
    expect(content()).to.deep.equal(contentAtFirst);
    expect(await checked(store)).to.include({ rowCount: KEYS / 2 });

    await store.apply([log.write(...range(KEYS).map((index) => del(`key ${index}`)))]);
    expect(await checked(store)).to.include({ isSound: true, rowCount: 0 });
    await reopen(path);
    expect(statSync(path).size).to.be.below(size * 0.1);
    expect(store).to.include({ givesSpaceBack: true, writeLevel });
  });

  for (const share of [0.5, 1]) {
    it(`is whole after a crash that has left ${share * 100} % of the vacuum in SQLite's WAL`, async () => {
      await store.vacuum();
      const crashed = join(directory, 'crashed.sqlite');
      const wal = readFileSync(`${path}-wal`);
      copyFileSync(path, crashed);
      writeFileSync(`${crashed}-wal`, wal.subarray(0, wal.length * share));
      await reopen(crashed);
      expect(store.givesSpaceBack).to.equal(share === 1);
      expect(content()).to.deep.equal(contentAtFirst);
    });
  }

  it('loses the copy that a crash of Shiplog 0.32 has left beside it', async () => {
    writeFileSync(`${path}-next`, 'a part of the table');
    await reopen(path);
    expect(existsSync(`${path}-next`)).to.equal(false);
  });
});

describe('vacuumOldTable', () => {
  /** Returns what happens to a table with 1 GiB of rows. */
  async function eventsWith(facts: Partial<Parameters<typeof vacuumOldTable>[0]>): Promise<string[]> {
    const events: string[] = [];
    const logger: Logger = { ...SILENT_LOGGER, warn: (_, fields) => events.push(String(fields!['reason'])) };
    const store = {
      givesSpaceBack: false,
      sizeBytes: () => GIB,
      unusedBytes: () => 200 * MIB,
      freeBytes: 3 * GIB,
      vacuum: () => Promise.resolve(void events.push('vacuum')),
    };
    await vacuumOldTable({ ...store, ...facts }, logger);
    return events;
  }

  it('vacuums only an old table of which a tenth is unused', async () => {
    expect(await eventsWith({})).to.deep.equal(['vacuum']);
    expect(await eventsWith({ unusedBytes: () => 100 * MIB })).to.deep.equal([]);
    expect(await eventsWith({ givesSpaceBack: true })).to.deep.equal([]);
  });

  it('only warns if the disk has too little room', async () => {
    expect(await eventsWith({ freeBytes: 2 * GIB })).to.deep.equal([
      'the disk has 2147483648 bytes free, and a vacuum needs 2214592512',
    ]);
  });

  it('only warns if the vacuum fails', async () => {
    const vacuum = (): Promise<void> => Promise.reject(new DiskFullError('no room'));
    expect(await eventsWith({ vacuum })).to.deep.equal(['no room']);
  });
});
