/** A real table and its scans fill the cache, while a model checks every read. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { spy, stub } from 'sinon';
import { KIB, MIB } from '../../../../lib/base/limits.ts';
import { SILENT_LOGGER } from '../../../../lib/env/observe/logger.ts';
import { RealClock } from '../../../../lib/env/time/real-clock.ts';
import type { DataOperation } from '../../../../lib/protocol/operation.ts';
import type { StoredRow } from '../../../../lib/protocol/row.ts';
import { SqliteStore, createSqliteDatabase } from '../../../../lib/storage/sqlite/sqlite-store.ts';
import { scannedRowsOf } from '../../../../lib/storage/table/cache/cache-fill.ts';
import { TableScrubber } from '../../../../lib/storage/table/check/table-scrubber.ts';
import { VisibleTable } from '../../../../lib/storage/table/visible-table.ts';
import { changeTable } from '../../../support/damage-row.ts';
import { LogWriter, del, put } from '../../../support/log-writer.ts';
import { noMetrics } from '../../../support/no-metrics.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { TEST_CLUSTER_ID } from '../../sqlite/store-suite.ts';

const KEYS = Array.from({ length: 12_000 }, (_, index) => `key${index}`);

describe('filling the row cache', () => {
  let directory: string;
  let path: string;
  let log: LogWriter;
  let store: SqliteStore;
  let table: VisibleTable;
  let scrubber: TableScrubber;
  let nowMs: number;
  let model: Map<string, StoredRow>;

  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), 'shiplog-fill-'));
    path = join(directory, 'store.sqlite');
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    log = new LogWriter();
    store = await SqliteStore.open({ path });
    await store.apply([log.beginEpoch(1), log.write(...KEYS.map((key) => put(key, key.repeat(20))))]);
    model = new Map(log.fold());
    nowMs = 0;
  });

  afterEach(async () => {
    await scrubber.stop();
    await table.stop();
    await store.close();
    rmSync(directory, { recursive: true });
  });

  function start(cacheBytes: number, applyDelayMs = 0): void {
    const clock = new RealClock();
    table = new VisibleTable({
      store,
      cacheBytes,
      applyDelayMs,
      clock,
      time: { nowMs: () => nowMs, advanceTo: () => {} },
      logger: SILENT_LOGGER,
      metrics: noMetrics(),
      onApplied: () => {},
      onFailed: (error) => expect.fail(String(error)),
    });
    const { cacheFill } = table;
    scrubber = new TableScrubber({
      store,
      cacheFill,
      clock,
      intervalMs: 0,
      onChecked() {},
      onUnreadable() {},
    });
  }

  function write(...operations: DataOperation[]): void {
    const batch = log.write(...operations);
    for (const [index, operation] of operations.entries()) {
      const lsn = batch.firstLsn + index;
      if (operation.kind !== 'put') model.delete(operation.key);
      else {
        model.set(operation.key, { value: operation.value, lsn, expiresAtMs: operation.expiresAtMs ?? null });
      }
    }
    table.show([batch]);
  }

  function expectRead(key: string): void {
    const row = model.get(key);
    const expected = (row?.expiresAtMs ?? Infinity) <= nowMs ? undefined : row;
    if (JSON.stringify(table.get(key)) !== JSON.stringify(expected)) {
      expect(table.get(key), key).to.deep.equal(expected);
    }
  }

  /** Checks all keys of the model, and returns how many of them took a read of SQLite. */
  function missCount(): number {
    const get = spy(store, 'get');
    for (const key of model.keys()) expectRead(key);
    get.restore();
    return get.callCount;
  }

  for (const cacheBytes of [512 * KIB, 4 * MIB, 64 * MIB]) {
    it(`reads as the model does among writes, expiry and a repair, with ${cacheBytes} bytes`, async () => {
      const random = new SeededRandom(cacheBytes);
      const damaged = { key: KEYS[0]!, ...model.get(KEYS[0]!)! };
      changeTable(path, `UPDATE kv SET value = 'wrong' WHERE key = '${damaged.key}'`);
      start(cacheBytes, 3);
      const keys = KEYS.slice(1);
      const operationOf = (): DataOperation => {
        const key = random.pick(keys);
        if (random.uniform() < 0.3) return del(key);
        const value = 'v'.repeat(Math.floor(300 * random.uniform()));
        return put(key, value, random.uniform() < 0.2 ? nowMs + 5 : undefined);
      };
      for (let round = 0; round < 3; round += 1) {
        table.cachedRows.clear();
        await table.appliedThrough(table.visible.lsn);
        expect(table.cacheFill.wantsScan).to.equal(true);
        const scan = scrubber.check();
        do {
          write(...Array.from({ length: 20 }, operationOf));
          for (let count = 0; count < 20; count += 1) expectRead(random.pick(keys));
          nowMs += 1;
        } while (
          (await Promise.race([scan, new Promise((resolve) => setTimeout(resolve, 1))])) === undefined
        );
        if (round === 0) expect(await store.repairRow({ row: damaged, throughLsn: 0 })).to.equal(true);
        const isComplete = cacheBytes > MIB;
        expect(table.cacheFill.isComplete).to.equal(isComplete);
        expect(missCount()).to.be.within(
          isComplete ? 0 : 1_000,
          isComplete ? Number(round === 0) : KEYS.length,
        );
        for (const key of keys) expectRead(key);
      }
    });
  }

  it('keeps no scanned row that a write has deleted, whether SQLite has that write or not', async () => {
    start(64 * MIB, 60_000);
    const scanned = (key: string) => scannedRowsOf([{ key, ...model.get(key)! }], store.applied.lsn);
    const [first, second] = [scanned('key1'), scanned('key2')];
    table.cacheFill.beginScan();
    write(del('key1'), del('key2'));
    table.cacheFill.keep(first);
    await table.appliedThrough(table.visible.lsn);
    table.cacheFill.keep(second);
    table.cacheFill.endScan();
    expect([table.get('key1'), table.get('key2')]).to.deep.equal([undefined, undefined]);
    expect([table.cacheFill.isComplete, table.cacheFill.wantsScan]).to.deep.equal([false, true]);
  });

  it('asks for a scan after it has lost rows, once SQLite has them all', async () => {
    start(64 * MIB, 60_000);
    await scrubber.check();
    expect([table.cacheFill.isComplete, table.cacheFill.wantsScan]).to.deep.equal([true, false]);
    write(put('new', 'value'));
    table.cachedRows.clear();
    await scrubber.check();
    expect([table.cacheFill.isComplete, table.cacheFill.wantsScan]).to.deep.equal([false, false]);
    await table.appliedThrough(table.visible.lsn);
    expect(table.cacheFill.wantsScan).to.equal(true);
    await scrubber.check();
    expect([table.cacheFill.isComplete, missCount()]).to.deep.equal([true, 0]);
  });

  it('fills up with a table that is too large, and asks for the rest once that fits', async () => {
    start(2 * MIB);
    await scrubber.check();
    expect(table.cachedRows.sizeBytes).to.be.above(1.4 * MIB);
    expect([table.cacheFill.isComplete, table.cacheFill.wantsScan]).to.deep.equal([false, false]);
    write(...KEYS.slice(0, 8_000).map((key) => del(key)));
    await table.appliedThrough(table.visible.lsn);
    expect(table.cacheFill.wantsScan).to.equal(true);
    await scrubber.check();
    expect([table.cacheFill.isComplete, missCount()]).to.deep.equal([true, 0]);
  });

  it('gets no scanned row that is too large for it', async () => {
    await store.apply([log.write(put('large', 'x'.repeat(2 * MIB)))]);
    start(64 * MIB);
    const keep = spy(table.cacheFill, 'keep');
    await scrubber.check();
    expect(keep.args.reduce((sum, [{ lsns }]) => sum + lsns.length, 0)).to.equal(KEYS.length);
    expect([table.cacheFill.isComplete, table.get('large')?.value.length]).to.deep.equal([true, 2 * MIB]);
  });

  it('spares the disk for cached keys, also in reads for a write', async () => {
    start(64 * MIB);
    table.get('key1');
    stub(store, 'isCold').get(() => true);
    const [prefetch, get] = [stub(store, 'prefetch').resolves(), spy(store, 'get')];
    expect(table.prefetch(['key1'])).to.equal(undefined);
    await table.prefetch(['key1', 'key2']);
    expect(prefetch.args).to.deep.equal([[['key2']]]);
    expect([table.storedRow('key1'), get.callCount]).to.deep.equal([model.get('key1'), 0]);
  });

  it('drops the rows of a scan that has found the table damaged, and asks for no other', async () => {
    const checkRows = store.checkRows.bind(store);
    store.checkRows = async (onRows) => {
      if ((await checkRows(onRows)) !== undefined) throw new Error('damaged');
      return undefined;
    };
    start(64 * MIB);
    await scrubber.check().catch(() => {});
    expect([table.cacheFill.wantsScan, missCount()]).to.deep.equal([false, KEYS.length]);
  });
});
