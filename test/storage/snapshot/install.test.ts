import { copyFileSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import SqliteDatabase from 'better-sqlite3';
import { expect } from 'chai';
import { isShiplogError } from '../../../lib/base/errors.ts';
import { LIMITS } from '../../../lib/base/limits.ts';
import { restoreSnapshot } from '../../../lib/storage/snapshot/install.ts';
import { TRAILER_BYTES } from '../../../lib/storage/sqlite/copy/snapshot-trailer.ts';
import { SqliteStore } from '../../../lib/storage/sqlite/sqlite-store.ts';
import type { SnapshotFile } from '../../../lib/storage/table/store.ts';
import {
  type SnapshotDescription,
  readSnapshotHeaders,
  snapshotHeaders,
} from '../../../lib/storage/snapshot/snapshot-headers.ts';
import { put, testEpoch } from '../../support/log-writer.ts';
import { digestOf } from '../../support/memory-store.ts';
import { TEST_CLUSTER_ID } from '../sqlite/store-suite.ts';
import { SnapshotFixture, verifySnapshot } from './snapshot-fixture.ts';
import { encodeOperations } from '../../../lib/protocol/operation-codec.ts';

const NEW_CLUSTER_ID = 'd'.repeat(32);

describe('installing a snapshot', () => {
  let fixture: SnapshotFixture;
  let snapshot: SnapshotFile;
  let path: string;

  before(async () => {
    fixture = await SnapshotFixture.create();
    snapshot = await fixture.store.exportSnapshot(join(fixture.directory, 'good.sqlite'));
    await snapshot.sha256;
  });

  beforeEach(() => {
    path = join(fixture.directory, 'candidate.sqlite');
    copyFileSync(snapshot.path, path);
  });

  after(() => fixture.dispose());

  async function refusal(expected?: Parameters<typeof verifySnapshot>[1]): Promise<string> {
    try {
      await verifySnapshot(path, expected);
    } catch (error) {
      expect(isShiplogError(error, 'data-directory-invalid'), String(error)).to.equal(true);
      return (error as Error).message;
    }
    return 'it was accepted';
  }

  it('accepts what was announced, and says what it holds', async () => {
    const state = await verifySnapshot(path, snapshot);
    expect(state).to.include({ lsn: 1001, chain: fixture.log.chain, clusterId: TEST_CLUSTER_ID });
    expect(state.history.epochs).to.deep.equal(fixture.log.history.epochs);
  });

  it('leaves no trailer in the table', async () => {
    await verifySnapshot(path, snapshot);
    expect(readFileSync(path).equals(readFileSync(snapshot.path).subarray(0, -TRAILER_BYTES))).to.equal(true);
  });

  it('refuses a good file that is another one than was announced', async () => {
    expect(await refusal({ ...snapshot, lsn: 1000 })).to.match(
      /is not the snapshot that was announced: it holds .* LSN 1001, .* expected .* LSN 1000,/,
    );
    expect(await refusal({ ...snapshot, chain: 1 })).to.match(/expected .* chain 1,/);
    expect(await refusal({ ...snapshot, clusterId: NEW_CLUSTER_ID })).to.match(
      new RegExp(`expected cluster ${NEW_CLUSTER_ID}`),
    );
    expect(await refusal({ ...snapshot, epoch: testEpoch(2) })).to.match(/expected .* epoch 2\./);
  });

  it('refuses a foreign database and a foreign file', async () => {
    writeFileSync(path, '');
    expect(await refusal()).to.match(/is no Shiplog database/);
    writeFileSync(
      path,
      'not a database at all, but long enough to have a header of one hundred bytes. '.repeat(20),
    );
    expect(await refusal()).to.match(/is damaged: file is not a database/);
  });

  it('refuses a file that was cut short', async () => {
    truncateSync(path, readFileSync(path).length - 4096);
    expect(await refusal()).to.match(/is damaged/);
  });

  it('refuses a file with a damaged page', async () => {
    const content = readFileSync(path);
    const pageCount = Math.floor(content.length / 4096);
    // Each tree page begins with its kind; the last pages may be free of structure, so take those at the
    // front.
    for (const page of [1, 2, 3, Math.floor(pageCount / 2)]) {
      const damaged = Buffer.from(content);
      damaged[page * 4096]! ^= 0xff;
      writeFileSync(path, damaged);
      expect(await refusal(), `page ${page}`).to.match(/is damaged/);
    }
  });

  it('checks the pages of a download unless its sender has, as the headers say', async () => {
    const content = readFileSync(path);
    content[content.length - TRAILER_BYTES - 4096]! ^= 0xff;
    writeFileSync(path, content);
    const announced = (isScanned: boolean): SnapshotDescription =>
      readSnapshotHeaders(snapshotHeaders({ ...snapshot, isScanned }, '"etag"'), content.length);
    expect(snapshot.isScanned).to.equal(false);
    expect(await refusal(announced(false))).to.match(/is damaged/);
    expect(await refusal(announced(true))).to.equal('it was accepted');
    expect(await refusal({ ...announced(true), lsn: 1 })).to.match(/not the snapshot that was announced/);
  });

  it('refuses an index that does not agree with its table', async () => {
    const content = readFileSync(path);
    const needle = Buffer.from('key 777');
    const first = content.indexOf(needle);
    const second = content.indexOf(needle, first + 1);
    expect(second, 'the key is in the table and in the index').to.be.greaterThan(first);
    content[second + 6] = '8'.charCodeAt(0);
    writeFileSync(path, content);
    expect(await refusal()).to.match(/is damaged/);
  });

  it('refuses rows beyond its own position', async () => {
    const database = new SqliteDatabase(path);
    database.prepare('UPDATE applied SET lsn = 500').run();
    database.close();
    expect(await refusal()).to.match(/it holds a row of LSN \d+, beyond its own position 500/);
  });

  it('refuses a key or a value that is longer than any may be', async () => {
    const database = new SqliteDatabase(path);
    database
      .prepare("UPDATE kv SET value = printf('%.*c', ?, 'x') WHERE key = 'key 7'")
      .run(LIMITS.valueBytesMax + 1);
    expect(await refusal()).to.match(
      /it holds a key of 5 bytes with a value of 16777217, allowed are 1024 and 16777216/,
    );
    database.prepare("UPDATE kv SET value = '', key = printf('%.*c', 1025, 'k') WHERE key = 'key 7'").run();
    expect(await refusal()).to.match(/it holds a key of 1025 bytes with a value of 0,/);
    database.close();
  });

  it('refuses a trigger that would run here', async () => {
    new SqliteDatabase(path).exec('CREATE TRIGGER evil AFTER INSERT ON kv BEGIN DELETE FROM kv; END').close();
    expect(await refusal()).to.match(/other tables than a Shiplog database: evil/);
  });

  it('restores a backup as a new cluster with all rows and positions, and leaves the backup as it was', async () => {
    const before = readFileSync(path);
    const databasePath = join(fixture.directory, 'restored.sqlite');
    const state = await restoreSnapshot({
      disk: fixture.disk,
      snapshotPath: path,
      databasePath,
      clusterId: NEW_CLUSTER_ID,
    });
    expect(state).to.include({ clusterId: NEW_CLUSTER_ID, lsn: 1001, chain: fixture.log.chain });
    expect(readFileSync(path).equals(before)).to.equal(true);
    expect(readFileSync(databasePath)).to.have.length(before.length - TRAILER_BYTES);
    expect(readdirSync(fixture.directory).filter((name) => name.startsWith('restored'))).to.deep.equal([
      'restored.sqlite',
    ]);
    const store = await SqliteStore.open({ path: databasePath });
    try {
      expect(store.applied).to.include({ clusterId: NEW_CLUSTER_ID, lsn: 1001 });
      expect((await store.beginDigest().digest).sha256).to.equal(digestOf(fixture.log.fold(1001)).sha256);
      const { lsn, chain } = store.applied;
      const payload = encodeOperations([put('after', 'restore')]);
      await store.apply([
        { firstLsn: lsn + 1, lastLsn: lsn + 1, epochNumber: 2, wallMs: 0, chain: chain ^ 1, payload },
      ]);
      expect(store.get('after')?.lsn).to.equal(1002);
    } finally {
      await store.close();
    }
  });

  it('restores the table of a node that was killed, with what only its -wal has', async () => {
    const [killed, databasePath] = [
      join(fixture.directory, 'killed.sqlite'),
      join(fixture.directory, 'from-killed.sqlite'),
    ];
    copyFileSync(snapshot.path, killed);
    await verifySnapshot(killed);
    const store = await SqliteStore.open({ path: killed });
    const { lsn, chain } = store.applied;
    await store.apply([
      {
        firstLsn: lsn + 1,
        lastLsn: lsn + 1,
        epochNumber: 1,
        wallMs: 0,
        chain: chain ^ 1,
        payload: encodeOperations([put('last', 'words')]),
      },
    ]);
    for (const suffix of ['', '-wal']) copyFileSync(killed + suffix, path + suffix);
    await store.close();
    expect(
      (
        await restoreSnapshot({
          disk: fixture.disk,
          snapshotPath: path,
          databasePath,
          clusterId: NEW_CLUSTER_ID,
        })
      ).lsn,
    ).to.equal(lsn + 1);
    rmSync(`${path}-wal`);
  });

  it('restores a copy of a live database in WAL mode, too', async () => {
    await verifySnapshot(path);
    const database = new SqliteDatabase(path);
    database.pragma('journal_mode = WAL');
    database.close();
    const databasePath = join(fixture.directory, 'from-wal-mode.sqlite');
    const state = await restoreSnapshot({
      disk: fixture.disk,
      snapshotPath: path,
      databasePath,
      clusterId: NEW_CLUSTER_ID,
    });
    expect(state.lsn).to.equal(1001);
    expect(readFileSync(databasePath)[18], 'journal mode in the header').to.equal(1);
  });

  it('restores over nothing that exists, and nothing that is damaged', async () => {
    const target = { disk: fixture.disk, snapshotPath: path, clusterId: NEW_CLUSTER_ID };
    const taken = await restoreSnapshot({ ...target, databasePath: snapshot.path }).catch(
      (error: unknown) => error,
    );
    expect((taken as Error).message).to.match(/exists already: restore into an empty data directory/);
    truncateSync(path, 8192);
    const databasePath = join(fixture.directory, 'never.sqlite');
    const damaged = await restoreSnapshot({ ...target, databasePath }).catch((error: unknown) => error);
    expect(isShiplogError(damaged, 'data-directory-invalid'), String(damaged)).to.equal(true);
    expect(readdirSync(fixture.directory)).to.not.include('never.sqlite');
  });
});
