import { existsSync, readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { spy } from 'sinon';
import { resolveMoment } from '../../../lib/archive/restore/resolve-moment.ts';
import { restoreArchive, type RestoreOptions } from '../../../lib/archive/restore/restore-archive.ts';
import { verifyArchive } from '../../../lib/archive/restore/verify-archive.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { createRealEnvironment } from '../../../lib/env/real-environment.ts';
import { KEYED_ROW_FIELDS } from '../../../lib/storage/sqlite/format/row-columns.ts';
import { DataDirectory, readCurrent } from '../../../lib/storage/directory/data-directory.ts';
import { SqliteStore } from '../../../lib/storage/sqlite/sqlite-store.ts';
import { openReader } from '../../../lib/storage/sqlite/format/sqlite-connection.ts';
import { makeTemporaryDirectory } from '../../env/temporary-directory.ts';
import { ArchivedLog, failureOf, put, signal, time } from '../archived-log.ts';
import { EVERY_BYTE } from '../../support/binary-values.ts';
import { hashOfValue } from '../../../lib/protocol/renewal.ts';

describe('an archive with two epochs and two snapshots', () => {
  let environment: ReturnType<typeof createRealEnvironment>;
  let directory: Awaited<ReturnType<typeof makeTemporaryDirectory>>;
  let path: string;
  let log: ArchivedLog;
  let snapshots: string[][];
  let logNames: string[];

  before(() => (environment = createRealEnvironment()));
  after(() => environment.transport.close());
  beforeEach(async () => {
    directory = await makeTemporaryDirectory();
    path = join(directory.path, 'restored');
    log = new ArchivedLog();
    log.write([put('nul \0 🚢', 'ü \0'), put('expires', 'later', 2 ** 42), put('empty', '')]);
    log.writeThrough(25);
    logNames = [log.putLog(1, 12), log.putLog(13, 25)];
    log.beginEpoch(2, 20);
    log.writeThrough(30);
    log.write([{ kind: 'delete', key: 'key-1' }, put('last', 'of its frame')]);
    logNames.push(log.putLog(21, 26), log.putLog(27, 32));
    snapshots = [await log.putSnapshot(10), await log.putSnapshot(28)];
  });
  afterEach(() => directory.remove());

  describe('restoreArchive', () => {
    async function restore(options: Partial<RestoreOptions> = {}): ReturnType<typeof restoreArchive> {
      const source = { store: log.store, catalog: await log.catalog() };
      return restoreArchive({ ...source, path, environment, logger: SILENT_LOGGER, signal, ...options });
    }

    async function expectRestored(lsn: number): Promise<void> {
      const { generation, base, history, clusterId } = (await readCurrent(environment.disk, path))!;
      expect([base.lsn, history.epochs]).to.eql([lsn, log.history.through(lsn).epochs]);
      expect(clusterId).not.to.equal(log.clusterId);
      const database = openReader(generation.databasePath);
      const rows = database.prepare(`SELECT ${KEYED_ROW_FIELDS} FROM kv ORDER BY key`).all();
      database.close();
      expect(rows).to.eql(log.rowsAt(lsn));
    }

    it("passes the offset of the cluster's time on, so that deadlines keep their meaning", async () => {
      const corrections = [{ number: 1, fromMs: Date.now() + 7_200_000, aheadMs: 7_200_000 }];
      await restore({ catalog: { ...(await log.catalog()), corrections } });
      const identity = readFileSync(join(path, 'node.json'), 'utf8');
      expect(Number(/"clockAheadMs": (-\d+)/.exec(identity)![1])).to.be.closeTo(-7_200_000, 1_000);
    });

    it('restores a time after a failover, and reports its progress', async () => {
      const shares: number[] = [];
      const restored = await restore({
        moment: time(23_999),
        onProgress: (doneBytes, totalBytes) => shares.push(doneBytes / totalBytes),
      });
      expect(restored).to.deep.include({
        position: log.history.positionOf(23),
        wallMs: 23_000,
        rowCount: 10,
      });
      expect(shares)
        .to.have.length.above(3)
        .and.eql(shares.toSorted((one, other) => one - other));
      expect(shares.at(-1)).to.equal(1);
      await expectRestored(23);
    });

    it('takes the values of renewals from the snapshot and from the log', async () => {
      log.write([{ kind: 'put', key: 'binary', value: EVERY_BYTE }]);
      const rows = log.rowsAt(log.lsn).filter(({ value }) => value.length > 0);
      log.write(
        rows.map(({ key, value }) => ({
          kind: 'renew',
          key,
          valueBytes: Buffer.byteLength(value),
          valueHash: hashOfValue(value),
          expiresAtMs: 7,
        })),
      );
      log.putLog(33, log.lsn);
      await restore();
      await expectRestored(log.lsn);
    });

    it('copies a value once, however often the log renews it (slow)', async () => {
      const value = 'v'.repeat(100_000);
      const renewal = { kind: 'renew', valueBytes: value.length, valueHash: hashOfValue(value) } as const;
      const keys = ['kept', 'changed', 'deleted'];
      log.write(keys.map((key) => put(key, value)));
      for (let expiresAtMs = 1; expiresAtMs <= 20; expiresAtMs += 1) {
        log.write(keys.map((key) => ({ ...renewal, key, expiresAtMs })));
      }
      log.write([put('changed', 'new'), { kind: 'delete', key: 'deleted' }]);
      log.putLog(33, log.lsn);
      const apply = spy(SqliteStore.prototype, 'apply');
      await restore().finally(() => apply.restore());
      await expectRestored(log.lsn);
      const payloads = apply.args.flatMap(([batches]) => batches.map(({ payload }) => payload));
      expect(Buffer.concat(payloads).length).to.be.below(6 * value.length);
    });

    it('restores a position inside a frame', async () => {
      await restore({ moment: log.position(31) });
      await expectRestored(31);
    });

    it('restores a snapshot of more rows than one statement inserts (slow)', async () => {
      log.write(Array.from({ length: 100 }, (_, index) => put(`many-${index}`, 'x')));
      await log.putSnapshot(log.lsn, { partBytes: 2_000 });
      await restore();
      await expectRestored(log.lsn);
    });

    for (const source of ['a snapshot', 'the log']) {
      it(`restores a binary value from ${source} (slow)`, async () => {
        log.write([put('binary', EVERY_BYTE)]);
        if (source === 'a snapshot') await log.putSnapshot(log.lsn);
        else log.putLog(log.lsn, log.lsn);
        await restore();
        await expectRestored(log.lsn);
      });
    }

    it('falls back to an earlier snapshot if a part is damaged', async () => {
      log.damage(snapshots[1]![1]!);
      const { warnings } = await restore();
      expect(warnings.join()).to.contain(`${snapshots[1]![1]} is damaged`);
      await expectRestored(32);
    });

    it('warns if a clock was set back, and later writes are dated before the time too', async () => {
      log.write([put('clock', 'ahead')], 90_000);
      log.write([put('clock', 'corrected')], 34_000);
      log.putLog(33, 33);
      log.putLog(34, 34);
      const { warnings } = await restore({ moment: time(35_000) });
      expect(warnings.join()).to.match(/a clock was set back.*--at 2\.\w+-34/);
      await expectRestored(32);
    });

    it('names the damaged part if no other snapshot leads to the moment', async () => {
      log.damage(snapshots[0]![1]!);
      expect(await failureOf(restore({ moment: time(15_000) }))).to.contain(`${snapshots[0]![1]} is damaged`);
    });

    it('leaves no data after a failure, lets no node start there, and can be run again (slow)', async () => {
      log.damage(logNames[3]!);
      expect(await failureOf(restore())).to.contain(`${logNames[3]} is damaged`);
      expect(readdirSync(path)).to.have.members(['lock', 'restoring']);
      const start = { disk: environment.disk, logger: SILENT_LOGGER, path, newNodeId: () => 'a'.repeat(32) };
      expect(await failureOf(DataDirectory.open(start))).to.contain(
        `a restore into ${path} has not finished`,
      );

      await restore({ moment: log.position(26) });
      await expectRestored(26);
      expect(readdirSync(path)).not.to.include('restoring');
      expect(await failureOf(restore())).to.contain('holds the data of a node already');
    });

    it('stops when its signal aborts', async () => {
      const stop = new AbortController();
      const work = restore({ signal: stop.signal, onProgress: () => stop.abort(new Error('interrupted')) });
      expect(await failureOf(work)).to.contain('interrupted');
      expect(await readCurrent(environment.disk, path)).to.equal(undefined);
    });
  });

  describe('resolveMoment', () => {
    it('finds the last write of every second', async () => {
      const source = { store: log.store, catalog: await log.catalog(), signal };
      for (let lsn = 10; lsn <= 30; lsn += 1) {
        for (const moment of [time(lsn * 1_000), time(lsn * 1_000 + 999), log.position(lsn)]) {
          const { position, wallMs } = await resolveMoment({ ...source, moment });
          expect([position, wallMs]).to.eql([log.history.positionOf(lsn), lsn * 1_000]);
        }
      }
    });
  });

  describe('verifyArchive (slow)', () => {
    async function verify(): ReturnType<typeof verifyArchive> {
      const source = { store: log.store, catalog: await log.catalog() };
      const verification = await verifyArchive({ ...source, scratchPath: path, environment, signal });
      expect(existsSync(join(path, 'table'))).to.equal(false);
      return verification;
    }

    it('replays the whole log of a sound archive', async () => {
      expect(await verify()).to.eql({ problems: [], snapshotCount: 2, operationCount: 22 });
    });

    it('goes on after a damaged object, and names each', async () => {
      const names = [snapshots[0]![0]!, logNames[3]!];
      for (const name of names) log.damage(name);
      expect((await verify()).problems.map(({ name }) => name)).to.eql(names);
    });

    it('reads the parts of a snapshot that the replay does not need', async () => {
      log.damage(snapshots[1]![0]!);
      const { problems, operationCount } = await verify();
      expect([problems.map(({ name }) => name), operationCount]).to.eql([[snapshots[1]![0]], 22]);
    });

    it('finds a snapshot that is sound in itself but differs from the log', async () => {
      const names = await log.putSnapshot(28, { rows: log.rowsAt(28).slice(1) });
      const { problems } = await verify();
      expect(problems.map(({ name }) => name)).to.eql([names.at(-1)]);
      expect(problems[0]!.message).to.contain('the log leads to 10 rows');
    });
  });
});
