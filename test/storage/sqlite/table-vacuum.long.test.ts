import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import SqliteDatabase from 'better-sqlite3';
import { expect } from 'chai';
import type { StoredRow } from '../../../lib/protocol/row.ts';
import type { Value } from '../../../lib/protocol/value.ts';
import { createSqliteDatabase, SqliteStore } from '../../../lib/storage/sqlite/sqlite-store.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { answer, del, LogWriter, put, row } from '../../support/log-writer.ts';
import { digestOf } from '../../support/memory-store.ts';
import { BINARY } from '../../support/binary-values.ts';
import { checked, range, TEST_CLUSTER_ID } from './store-suite.ts';

const KEYS = 12_000;

/** Some rows have one. */
function deadlineOf(index: number): number | undefined {
  return index % 5 === 1 ? 1_800_000_000_000 + index : undefined;
}

describe('a table that an earlier release made', () => {
  let directory: string;
  let path: string;
  let log: LogWriter;
  let store: SqliteStore;
  /** What the table has to hold. */
  let rows: Map<string, StoredRow>;

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-renewal-'));
    path = join(directory, 'table.sqlite');
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const database = new SqliteDatabase(path);
    database.pragma('auto_vacuum = NONE');
    database.exec('VACUUM');
    database.close();
    log = new LogWriter();
    rows = new Map();
    store = await SqliteStore.open({ path });
    await store.apply([log.beginEpoch(1)]);
    await write(range(KEYS), 'x'.repeat(400));
    await remove(range(KEYS / 2));
  });

  afterEach(async () => {
    await store.close();
    await rm(directory, { recursive: true });
  });

  async function write(indexes: readonly number[], value: Value): Promise<void> {
    const before = log.lsn;
    await store.apply([log.write(...indexes.map((index) => put(`key ${index}`, value, deadlineOf(index))))]);
    for (const [place, index] of indexes.entries()) {
      rows.set(`key ${index}`, row(value, before + 1 + place, deadlineOf(index)));
    }
  }

  async function remove(indexes: readonly number[]): Promise<void> {
    await store.apply([log.write(...indexes.map((index) => del(`key ${index}`)))]);
    for (const index of indexes) rows.delete(`key ${index}`);
  }

  async function expectAllRows(): Promise<void> {
    for (const index of range(KEYS + 10)) {
      expect(store.get(`key ${index}`), `key ${index}`).to.deep.equal(rows.get(`key ${index}`));
    }
    const { begun, digest } = store.beginDigest();
    await begun;
    expect(await digest).to.include(digestOf(rows));
  }

  it('moves into a file that gives space back, while it is written, read and checkpointed', async () => {
    await checked(store);
    await store.checkpoint();
    const [sizeBefore, unusedBytes] = [statSync(path).size, store.unusedBytes()];
    expect([store.givesSpaceBack, unusedBytes > sizeBefore / 3]).to.deep.equal([false, true]);
    let rounds = 0;
    for (; await store.vacuum(); rounds += 1) {
      // Rows that were moved, that were not yet, and new ones.
      await write([0, KEYS - 10, KEYS / 2 + rounds, KEYS + 1], `round ${rounds}`);
      await remove([KEYS / 2 + 100 + rounds, KEYS - 21 - rounds, KEYS + 1]);
      expect(store.get(`key ${KEYS - 10}`)?.value).to.equal(`round ${rounds}`);
      await store.checkpoint();
    }
    expect(rounds).to.be.within(5, 50);
    expect([
      store.givesSpaceBack,
      store.unusedBytes(),
      statSync(path).size < sizeBefore - unusedBytes / 2,
    ]).to.deep.equal([true, 0, true]);
    expect(await checked(store), 'its rows come to the sum that was kept before').to.include({
      isSound: true,
      rowCount: rows.size,
    });
    await write([1, 2, KEYS + 2], 'after');
    await expectAllRows();
    await store.checkpoint();
    await store.close();
    expect(readdirSync(directory)).to.deep.equal(['table.sqlite']);
    store = await SqliteStore.open({ path });
    expect([store.givesSpaceBack, store.applied.lsn]).to.deep.equal([true, log.lsn]);
    await expectAllRows();
  });

  it('takes binary values along, and the format that they need', async () => {
    await write([1], BINARY);
    while (await store.vacuum());
    await store.close();
    store = await SqliteStore.open({ path });
    expect([store.givesSpaceBack, store.writeLevel, store.get('key 1')]).to.deep.equal([
      true,
      5,
      rows.get('key 1'),
    ]);
  });

  it('takes renewed values along', async () => {
    const values = range(3).map((index) => ({
      id: `${index}`,
      value: 'x'.repeat(600_000),
      lastLsn: log.lsn,
    }));
    await store.apply([log.write(put('k', 'v'))], { values, removedThroughLsn: 0 });
    while (await store.vacuum());
    expect(store.givesSpaceBack).to.equal(true);
    expect(values.every(({ id, value }) => store.renewedValue(id) === value)).to.equal(true);
  });

  it('takes the answers to requests along', async () => {
    const ids = range(3_000).map((index) => index.toString(16).padStart(32, '0'));
    const write = async (some: readonly string[]): Promise<void> =>
      store.apply([log.write(...some.map((requestId) => ({ ...answer('a'), requestId })))]);
    await write(ids.slice(0, 2_900));
    const firstLsn = log.lsn - 2_900 + 1;
    await store.vacuum();
    await write(ids.slice(2_900));
    while (await store.vacuum());
    expect(store.givesSpaceBack).to.equal(true);
    expect(ids.map((id) => store.idempotencyRecordOf(Buffer.from(id, 'hex'))?.lsn)).to.deep.equal(
      ids.map((_, index) => firstLsn + index),
    );
    await expectAllRows();
  });

  it('waits in the old file while a copy of it is being read', async () => {
    const copy = await store.copyTable(join(directory, 'copy.sqlite'));
    for (let step = 0; step < 10; step += 1) expect(await store.vacuum()).to.equal(true);
    await copy.close();
    while (await store.vacuum());
    await expectAllRows();
  });

  it('stays as it is where the new file can not be written, and moves later', async () => {
    mkdirSync(`${path}-next`);
    expect(await rejectionOf(store.vacuum())).to.include({ code: 'store-failed' });
    await write([1], 'later');
    rmdirSync(`${path}-next`);
    while (await store.vacuum());
    await expectAllRows();
  });

  it('removes what a crash has left of the new file', async () => {
    await store.vacuum();
    const part = readFileSync(`${path}-next`);
    await store.close();
    expect(readdirSync(directory)).to.deep.equal(['table.sqlite']);
    writeFileSync(`${path}-next`, part);
    store = await SqliteStore.open({ path });
    expect(existsSync(`${path}-next`)).to.equal(false);
    await expectAllRows();
  });
});
