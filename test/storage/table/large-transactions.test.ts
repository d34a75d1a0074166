import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type SinonSpy, restore, spy, stub } from 'sinon';
import { DiskFullError } from '../../../lib/base/errors.ts';
import { KIB, MIB } from '../../../lib/base/limits.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import type { DataOperation } from '../../../lib/protocol/operation.ts';
import { SqliteStore, createSqliteDatabase } from '../../../lib/storage/sqlite/sqlite-store.ts';
import { VisibleTable } from '../../../lib/storage/table/visible-table.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { LogWriter, del, put } from '../../support/log-writer.ts';
import { noMetrics } from '../../support/no-metrics.ts';
import { TEST_CLUSTER_ID } from '../sqlite/store-suite.ts';

describe('a large table under many writes', () => {
  let directory: string;
  let store: SqliteStore;
  let clock: FakeClock;
  let log: LogWriter;
  let table: VisibleTable;
  let nowMs: number;
  let applies: SinonSpy;

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-large-transactions-'));
    const path = join(directory, 'table.sqlite');
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    store = await SqliteStore.open({ path });
    stub(store, 'sizeBytes').returns(200 * MIB);
    stub(store, 'freeBytes').get(() => Infinity);
    clock = new FakeClock();
    nowMs = 0;
    table = new VisibleTable({
      store,
      cacheBytes: 0,
      clock,
      time: { nowMs: () => nowMs, advanceTo: () => {} },
      logger: SILENT_LOGGER,
      metrics: noMetrics(),
      onApplied: () => {},
      onFailed: (error) => expect.fail(String(error)),
    });
    log = new LogWriter();
    table.show([{ ...log.beginEpoch(1), wallMs: 0 }]);
    write(
      0,
      put('stored', '', 500),
      put('both', '', 500),
      ...Array.from({ length: 2_000 }, () => put('busy', '')),
    );
    await table.appliedThrough(log.lsn);
    await clock.settle();
    applies = spy(store, 'apply');
  });

  afterEach(async () => {
    await table.stop();
    await store.close();
    restore();
    await rm(directory, { recursive: true });
  });

  function write(wallMs: number, ...operations: readonly DataOperation[]): void {
    table.show([{ ...log.write(...operations), wallMs }]);
  }

  function writeMebibytes(count: number): void {
    for (let index = 0; index < count; index += 1) write(0, put(`large${index}`, `${index}`.padEnd(MIB)));
  }

  it('gathers for 16 s while writes keep coming', async () => {
    write(0, put('a', ''));
    for (let second = 0; second < 16; second += 1) {
      expect(applies.callCount).to.equal(0);
      write(0, put('a', ''));
      await clock.advance(1_000);
    }
    await clock.settle();
    expect(applies.callCount).to.equal(1);
  });

  it('stops gathering once a second passes without a write', async () => {
    write(0, put('a', ''));
    await clock.advance(1_000);
    await clock.settle();
    expect(applies.callCount).to.equal(1);
  });

  it("ends the transaction where the log's time crosses a multiple of 16 s, as other nodes do", async () => {
    for (const wallMs of [1_000, 4_000, 8_000, 15_999]) write(wallMs, put('a', ''));
    const commonLsn = log.lsn;
    write(16_000, put('a', ''));
    await table.applied.reached(commonLsn);
    expect([applies.callCount, table.applied.lsn]).to.deep.equal([1, commonLsn]);
  });

  it('finds the expired keys that it is gathering, each once and only by its last write', async () => {
    write(0, put('short', '', 600), put('renewed', '', 600), put('deleted', '', 600), put('both', '', 700));
    const expiredNow = async (): Promise<readonly string[]> =>
      (await table.expiredKeys(10))
        .filter(({ key, foundAtLsn }) => !table.hasChanged(key, foundAtLsn))
        .map(({ key }) => key);
    expect(await expiredNow()).to.deep.equal([]);
    write(0, put('renewed', '', 2_000), del('deleted'), put('moved', '', 600), put('lasting', ''));
    // The next write goes into another buffer.
    writeMebibytes(8);
    write(0, put('moved', '', 2_000));
    nowMs = 1_000;
    expect(await expiredNow()).to.have.members(['short', 'both', 'stored']);
    nowMs = 2_000;
    expect(await expiredNow()).to.have.members(['renewed', 'moved']);
    expect(applies.callCount).to.equal(0);
  });

  it('applies all that it has gathered in one transaction when it closes', async () => {
    writeMebibytes(17);
    await table.stop();
    await table.applyRemaining();
    expect([applies.callCount, store.applied.lsn]).to.deep.equal([1, log.lsn]);
  });

  it('keeps every row of a transaction that is flushed after its commit', async () => {
    write(0, put('small', 'x'.repeat(KIB)));
    await table.appliedThrough(log.lsn);
    const batches = Array.from({ length: 14 }, (_, index) =>
      log.write(put(`large${index}`, `${index}`.padEnd(MIB))),
    );
    await store.apply(batches);
    expect(await store.checkpoint()).to.include({ lsn: log.lsn });
    for (const [key, { value }] of log.fold()) expect(store.get(key)?.value === value, key).to.equal(true);
  });

  it('goes back to small transactions when the disk is full', async () => {
    applies.restore();
    const failing = stub(store, 'apply').rejects(new DiskFullError('SQLite found no space'));
    writeMebibytes(9);
    table.appliedThrough(log.lsn).catch(() => {});
    await clock.advance(3_000);
    expect([failing.firstCall.args[0].length, failing.lastCall.args[0].length]).to.deep.equal([9, 2]);
  });
});
