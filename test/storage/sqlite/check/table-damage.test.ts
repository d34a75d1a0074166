import { mkdtempSync, rmSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import SqliteDatabase from 'better-sqlite3';
import { expect } from 'chai';
import { boundsOf } from '../../../../lib/protocol/key-range.ts';
import { pageKeyOf } from '../../../../lib/protocol/pages.ts';
import { hashOfValue } from '../../../../lib/protocol/renewal.ts';
import type { KeyedRow } from '../../../../lib/protocol/row.ts';
import { SqliteStore, createSqliteDatabase } from '../../../../lib/storage/sqlite/sqlite-store.ts';
import { damageIn } from '../../../../lib/storage/sqlite/store-errors.ts';
import { errorOf as threadErrorOf } from '../../../../lib/storage/sqlite/store-thread.ts';
import { RenewedValues } from '../../../../lib/storage/table/write/renewed-values.ts';
import type { RowsCheck } from '../../../../lib/storage/table/store.ts';
import {
  DAMAGED_KEYS_MAX,
  DamagedRowError,
  DamagedTableError,
} from '../../../../lib/storage/table/check/table-damage.ts';
import { changeTable, flipBit, flipKey, offsetsOf } from '../../../support/damage-row.ts';
import { rollingDigestOf } from '../../../support/memory-store.ts';
import { LogWriter, del, put } from '../../../support/log-writer.ts';
import { TEST_CLUSTER_ID } from '../store-suite.ts';

const KEY = 'key 0700';
const VALUE = 'x'.repeat(300);
const FORGE = `UPDATE kv SET value = 'forged' WHERE key = '${KEY}'`;
const REQUEST_ID = 'a'.repeat(32);
const RENEWAL = {
  kind: 'renew',
  key: KEY,
  valueBytes: 300,
  valueHash: hashOfValue(VALUE),
  expiresAtMs: 9e12,
} as const;

describe('a damaged SQLite table', () => {
  let directory: string;
  let path: string;
  let log: LogWriter;
  let store: SqliteStore;

  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), 'shiplog-damage-'));
    path = join(directory, 'store.sqlite');
    log = new LogWriter();
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    store = await SqliteStore.open({ path });
    const keys = Array.from({ length: 1200 }, (_, index) => `key ${String(index).padStart(4, '0')}`);
    await store.apply([
      log.beginEpoch(1),
      log.write(...keys.map((key) => put(key, VALUE))),
      log.write({ kind: 'answer', requestId: REQUEST_ID, fingerprint: 'f'.repeat(16), outcome: '100' }),
    ]);
  });
  afterEach(async () => {
    await store.close();
    rmSync(directory, { recursive: true });
  });

  async function whileClosed(damage: () => unknown): Promise<void> {
    await store.close();
    damage();
    store = await SqliteStore.open({ path });
  }

  async function scan(): Promise<RowsCheck> {
    for (;;) {
      const check = await store.checkRows();
      if (check !== undefined) return check;
    }
  }

  const rightRow = (): KeyedRow => ({ key: KEY, ...log.fold().get(KEY)! });
  const errorOf = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error);

  for (const change of ["value = 'forged'", 'lsn = lsn + 1', 'expires_at_ms = 5', 'digest = digest + 1']) {
    it(`serves no row with ${change}, names its key in each thread, and repairs it`, async () => {
      await scan();
      changeTable(path, `UPDATE kv SET ${change} WHERE key = '${KEY}'`);
      expect(() => store.get(KEY)).to.throw(DamagedRowError);
      expect(store.damage.keys).to.deep.equal([KEY]);
      expect(store.get('key 0701')?.value).to.equal(VALUE);
      for (const call of [
        () => store.exportSnapshot(join(directory, 'snapshot')),
        () => store.copyTable(join(directory, 'copy')),
        () => store.rowsAfter(0)[Symbol.asyncIterator]().next(),
      ]) {
        expect(await errorOf(call()))
          .to.be.instanceOf(DamagedRowError)
          .and.include({ key: KEY });
      }
      expect(await scan()).to.deep.include({ damagedKeys: [KEY], digest: rollingDigestOf(log.fold()) });
      expect(await store.repairRow({ row: rightRow(), throughLsn: log.lsn })).to.equal(true);
      expect(store.get(KEY)).to.deep.equal(log.fold().get(KEY));
      expect(await scan())
        .to.include({ isSound: true })
        .and.not.have.property('damagedKeys');
    });
  }

  it("takes a peer's row only if the stored checksum or the peer's position proves it", async () => {
    const other = { ...rightRow(), value: 'other' };
    expect(await store.repairRow({ row: other, throughLsn: log.lsn }), 'a sound row').to.equal(false);
    changeTable(path, FORGE);
    expect(await store.repairRow({ row: other, throughLsn: log.lsn - 1 }), 'a peer that lags').to.equal(
      false,
    );
    const later = { ...other, lsn: log.lsn + 1 };
    expect(await store.repairRow({ row: later, throughLsn: later.lsn }), 'a later write').to.equal(false);
    expect(await store.repairRow({ row: rightRow(), throughLsn: 0 })).to.equal(true);
  });

  for (const operation of [put(KEY, 'new'), del(KEY)]) {
    it(`has no digest until a ${operation.kind} heals a row that was damaged before the start`, async () => {
      await whileClosed(() => changeTable(path, FORGE));
      expect(await scan()).to.deep.include({ digest: null, damagedKeys: [KEY] });
      await store.apply([log.write(operation)]);
      expect(store.rollingDigest).to.equal(undefined);
      expect(store.get(KEY)).to.deep.equal(log.fold().get(KEY));
      expect((await scan()).digest).to.equal(rollingDigestOf(log.fold()));
    });
  }

  it('fails a read of a page that the file no longer yields, where a memory map would raise SIGBUS', async () => {
    await whileClosed(() => {});
    expect(store.get('key 0000')?.value).to.equal(VALUE);
    truncateSync(path, 100 * 1024);
    expect(() => store.get('key 1199')).to.throw(DamagedTableError);
    expect(store.damage.reason).to.include("the disk can't read it");
  });

  it('takes each failed read for damage, but no failed write or sync', () => {
    const isDamage = (code: string): boolean =>
      damageIn(threadErrorOf(`SQLITE_IOERR_${code}`, 'disk I/O error'), 'a call') !== undefined;
    const reads = ['READ', 'SHORT_READ', 'CORRUPTFS'];
    expect([...reads, 'WRITE', 'FSYNC', 'TRUNCATE'].filter(isDamage)).to.deep.equal(reads);
  });

  it('lists only so many damaged rows', async () => {
    changeTable(path, "UPDATE kv SET value = 'forged'");
    await scan();
    expect(store.damage).to.include({ rowCount: DAMAGED_KEYS_MAX, hasMoreRows: true });
  });

  it('does not call a key missing that is flipped in the index, and then lists and copies nothing', async () => {
    await whileClosed(() => flipKey(path, KEY, 'index'));
    expect(await errorOf(store.exportSnapshot(join(directory, 'snapshot')))).to.be.instanceOf(
      DamagedTableError,
    );
    expect(() => store.get(KEY)).to.throw(DamagedTableError);
    expect(() => store.has(KEY)).to.throw(DamagedTableError);
    expect(store.get('key 1199')?.value).to.equal(VALUE);
    expect(store.get('other')).to.equal(undefined);
    const counting = store.scan('countKeys', { bounds: boundsOf({}), nowMs: undefined });
    expect(await errorOf(counting)).to.be.instanceOf(DamagedTableError);
  });

  for (const tree of ['index', 'table'] as const) {
    it(`finds a key that is flipped in the ${tree}, by a scan and by a write, until a REINDEX`, async () => {
      await whileClosed(() => flipKey(path, KEY, tree));
      expect(await errorOf(scan())).to.be.instanceOf(DamagedTableError);
      expect(store.rollingDigest).to.equal(undefined);
      expect(await errorOf(store.apply([log.write(put(KEY, 'new'))]))).to.be.instanceOf(DamagedTableError);
      await whileClosed(() => new SqliteDatabase(path).exec('REINDEX').close());
      expect((await scan()).damagedKeys).to.deep.equal(tree === 'index' ? undefined : ['jey 0700']);
    });
  }

  it('deletes a page whose flipped LSN no longer leads to its entry in the index of pages', async () => {
    const key = pageKeyOf('root', 'a'.repeat(32));
    await store.apply([log.write(put(key, 'the page'))]);
    await whileClosed(() => flipBit(path, offsetsOf(path, 'the page', 'table')[0]! + 'the page'.length));
    expect(() => store.get(key)).to.throw(DamagedRowError);
    await store.apply([log.write(del(key))]);
    expect((await scan()).digest).to.equal(rollingDigestOf(log.fold()));
    await store.exportSnapshot(join(directory, 'snapshot'));
  });

  it('deletes no range in which a row has a flipped key', async () => {
    await whileClosed(() => flipKey(path, KEY, 'table'));
    const { rowIds } = await store.scan('rowIds', { bounds: boundsOf({}), countMax: 2000 });
    const listing = store.scan('keysOfRows', { rowIds: [...rowIds], nowMs: undefined, throughLsn: log.lsn });
    expect(await errorOf(listing)).to.be.instanceOf(DamagedTableError);
  });

  it("takes no live key for expired because an expired row's key has flipped to it", async () => {
    await store.apply([
      log.write(put('mine', 'live'), { kind: 'put', key: 'line', value: 'old', expiresAtMs: 5 }),
    ]);
    await whileClosed(() => flipKey(path, 'line', 'table'));
    expect(await store.dueKeys(10, 10)).to.deep.equal([]);
  });

  it('evicts no row that only damage has made evictable', async () => {
    changeTable(path, `UPDATE kv SET expires_at_ms = 9000000 WHERE key = '${KEY}'`);
    const request = {
      bounds: boundsOf({}),
      nowMs: 0,
      evictsAll: false,
      sparedTtlMs: 0,
      victimsThroughLsn: log.lsn,
    };
    const { evictableBytes, victims } = await store.scan('evictionSlice', request);
    expect([evictableBytes > 0, victims]).to.deep.equal([true, []]);
  });

  it('makes no snapshot that lacks an idempotency record', async () => {
    await whileClosed(() => {
      const database = new SqliteDatabase(path);
      const page = database.prepare("SELECT pgoffset FROM dbstat WHERE name = 'answers'").pluck().get();
      database.close();
      // The page's only cell goes with the lowest bit of its cell count.
      flipBit(path, (page as number) + 4);
    });
    expect(await errorOf(store.exportSnapshot(join(directory, 'snapshot')))).to.be.instanceOf(
      DamagedTableError,
    );
  });

  it('gives a retry no flipped result', () => {
    changeTable(path, "UPDATE answers SET outcome = '900'");
    expect(() => store.idempotencyRecordOf(Buffer.from(REQUEST_ID, 'hex'))).to.throw(DamagedTableError);
  });

  for (const tree of ['index', 'table'] as const) {
    it(`finds a request id that is flipped in the ${tree}, also behind a scan's first slice`, async () => {
      const id = 'the flipped id..';
      const ids = [...Array.from({ length: 5_000 }, (_, index) => String(index).padEnd(16)), id];
      const answers = ids.map((text) => ({
        kind: 'answer' as const,
        requestId: Buffer.from(text).toString('hex'),
        fingerprint: 'f'.repeat(16),
        outcome: '1',
      }));
      await store.apply([log.write(...answers)]);
      await scan();
      await whileClosed(() => flipKey(path, id, tree));
      expect(await errorOf(scan())).to.be.instanceOf(DamagedTableError);
    });
  }

  for (const tree of ['index', 'table'] as const) {
    it(`takes no retry for a new request if its id is flipped in the ${tree}`, async () => {
      const id = Buffer.from('the flipped id..');
      const answer = { requestId: id.toString('hex'), fingerprint: 'f'.repeat(16), outcome: '1' };
      await store.apply([log.write({ kind: 'answer', ...answer })]);
      await whileClosed(() => flipKey(path, id.toString(), tree));
      // The first search builds the filter, which the next one asks.
      expect(store.idempotencyRecordOf(Buffer.from(REQUEST_ID, 'hex'))?.outcome).to.equal('100');
      if (tree === 'index') expect(() => store.idempotencyRecordOf(id)).to.throw(DamagedTableError);
      else expect(store.idempotencyRecordOf(id)?.outcome).to.equal('1');
    });
  }

  it('finds a changed epoch', async () => {
    changeTable(path, `UPDATE epochs SET id = '${'0'.repeat(32)}'`);
    expect(await errorOf(scan())).to.be.instanceOf(DamagedTableError);
  });

  it("keeps a row damaged through a renewal, until a peer's value fits one", async () => {
    const values = new RenewedValues(store, (key) => store.get(key));
    const renew = async (): Promise<void> => {
      await store.apply([values.expand(log.write(RENEWAL as never))], values.changesThrough(log.lsn));
    };
    changeTable(path, FORGE);
    for (const offered of ['wrong', VALUE]) {
      await renew();
      expect(() => values.checkPending(KEY, log.lsn)).to.throw(DamagedRowError);
      values.noteApplied(log.lsn);
      expect(() => store.get(KEY)).to.throw(DamagedRowError);
      store.damage.offer(KEY, offered);
    }
    await renew();
    values.noteApplied(log.lsn);
    expect(store.get(KEY)).to.deep.equal({ value: VALUE, lsn: log.lsn, expiresAtMs: 9e12 });
    expect(values.get(RENEWAL)).to.equal(VALUE);
    await whileClosed(() => changeTable(path, "UPDATE renewed SET value = 'forged'"));
    expect(new RenewedValues(store, () => undefined).get(RENEWAL)).to.equal(undefined);
  });
});
