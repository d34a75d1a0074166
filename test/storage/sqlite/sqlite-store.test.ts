import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import SqliteDatabase from 'better-sqlite3';
import { expect } from 'chai';
import { DiskFullError, ShiplogError, isShiplogError } from '../../../lib/base/errors.ts';
import type { KeyedRow } from '../../../lib/protocol/row.ts';
import { WAL_BYTES_MAX } from '../../../lib/storage/sqlite/write/sqlite-checkpointer.ts';
import {
  createSqliteDatabase,
  rewindSqliteDatabase,
  SqliteStore,
} from '../../../lib/storage/sqlite/sqlite-store.ts';
import { pageBytesIn } from '../../../lib/storage/sqlite/copy/snapshot-trailer.ts';
import { StoreThread } from '../../../lib/storage/sqlite/store-thread.ts';
import { KEYED_ROW_FIELDS } from '../../../lib/storage/sqlite/format/row-columns.ts';
import type { Store } from '../../../lib/storage/table/store.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { answer, del, LogWriter, put, row, storedOf } from '../../support/log-writer.ts';
import { digestOf, rollingDigestOf } from '../../support/memory-store.ts';
import { requires } from '../../support/requires.ts';
import { withoutDescriptors } from '../../support/without-descriptors.ts';
import { BINARY } from '../../support/binary-values.ts';
import { checked, range, storeSuite, TEST_CLUSTER_ID } from './store-suite.ts';
import type { Batch } from '../../../lib/protocol/operation.ts';
import { encodeOperations, operationsOf } from '../../../lib/protocol/operation-codec.ts';
import { DamagedTableError } from '../../../lib/storage/table/check/table-damage.ts';
import { renewChecksums } from '../../support/damage-row.ts';

storeSuite('SqliteStore (slow)', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'shiplog-sqlite-store-'));
  const path = join(directory, 'table.sqlite');
  let paths = 0;
  createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
  return {
    open: () => SqliteStore.open({ path }),
    openSnapshot: (path) => SqliteStore.open({ path }),
    newPath: () => join(directory, `snapshot-${(paths += 1)}.sqlite`),
    dispose: () => rm(directory, { recursive: true }),
  };
});

/** By thread id. */
function nicenessOfThreads(): ReadonlyMap<string, { readonly name: string; readonly niceness: number }> {
  return new Map(
    readdirSync('/proc/self/task').map((thread) => {
      const [, name, rest] = /\((.*)\) (.*)/s.exec(readFileSync(`/proc/self/task/${thread}/stat`, 'utf8'))!;
      // The fields are numbered from 1, and the state is the third.
      return [thread, { name: name!, niceness: Number(rest!.split(' ')[19 - 3]) }];
    }),
  );
}

describe('SqliteStore', () => {
  let directory: string;
  let path: string;
  let log: LogWriter;
  const opened: Store[] = [];

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-sqlite-store-'));
    path = join(directory, 'table.sqlite');
    log = new LogWriter();
  });

  afterEach(async () => {
    for (const store of opened.splice(0)) await store.close();
    await rm(directory, { recursive: true });
  });

  async function openStore(at = path): Promise<SqliteStore> {
    const store = await SqliteStore.open({ path: at });
    opened.push(store);
    return store;
  }

  /**
   * As a crash would leave it, without what is still in the -wal file. Copied by another process:
   * closing a descriptor of the database in this one would drop SQLite's locks.
   */
  function copyDatabaseFileOnly(to: string): void {
    const { status, stderr } = spawnSync('cp', [path, to]);
    expect(status, stderr.toString()).to.equal(0);
  }

  /**
   * 12 MB of ext4, for the caller to unmount.
   * @returns where it is.
   */
  function mountSmallDisk(): string {
    const image = join(directory, 'image');
    const mountPoint = join(directory, 'mount');
    run('truncate', ['-s', '12M', image]);
    run('mkfs.ext4', ['-q', '-F', '-O', '^has_journal', image]);
    run('mkdir', [mountPoint]);
    run('mount', ['-o', 'loop', image, mountPoint]);
    return mountPoint;
  }

  it('applies a transaction that is large enough to be sorted, and prefetches from it (slow)', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    const keyOf = (index: number): string => `key ${(index * 7_919) % 260_000}`;
    const batches = Array.from({ length: 26 }, (_, batch) =>
      log.write(
        ...Array.from({ length: 10_000 }, (_, index) => put(keyOf(batch * 10_000 + index), `${batch}`)),
      ),
    );
    await store.apply([...batches, log.write(put(keyOf(0), 'again'), del(keyOf(1)))]);
    expect(await store.scan('countRows', undefined)).to.equal(259_999);
    expect(store.get(keyOf(0))).to.deep.equal(row('again', 260_001));
    expect(store.get(keyOf(1))).to.equal(undefined);
    expect(store.get(keyOf(123_456))).to.deep.equal(row('12', 123_457));

    const thread = new StoreThread('prefetcher');
    await thread.call('open', { path, mode: 'read' });
    expect(await thread.call('prefetch', { keys: [keyOf(0), keyOf(1), '"\u0000'] })).to.be.at.least(0);
    await thread.close();
  });

  it('lets the main thread go first where both want one processor (slow)', async function () {
    requires(this, 'linux');
    const before = nicenessOfThreads();
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    // The checkpointer starts with the first large checkpoint.
    await store.checkpoint();
    await store.apply(['a', 'b'].map((key) => log.write(put(key, 'v'.repeat(9_000_000)))));
    await store.checkpoint();
    const opened = [...nicenessOfThreads()].filter(([thread]) => !before.has(thread));
    const ofStore = opened
      .filter(([, { name }]) => name.startsWith('store '))
      .map(([, { niceness }]) => niceness);
    const { niceness: ofMain } = before.get(String(process.pid))!;
    const lowered = Math.min(ofMain + 10, 19);
    expect(ofStore).to.deep.equal([lowered, lowered]);
    expect(nicenessOfThreads().get(String(process.pid))).to.include({ niceness: ofMain });
  });

  it('reads in one transaction until the turn ends, and still sees every finished apply', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const ends: (() => void)[] = [];
    const store = await SqliteStore.open({ path, clock: { defer: (end) => void ends.push(end) } });
    opened.push(store);
    await store.apply([log.beginEpoch(1), log.write(put('a', 'first'))]);
    for (let count = 0; count < 3; count += 1) {
      expect(store.get('a')!.value).to.equal('first');
      // As between what came over two connections.
      await Promise.resolve();
    }
    expect(ends).to.have.length(1);
    await store.apply([log.write(put('a', 'second'))]);
    expect(store.get('a')!.value).to.equal('second');
    for (const end of ends.splice(0)) end();
    store.get('a');
    expect(ends, 'another turn, another transaction').to.have.length(1);
  });

  it('counts no space that deleted rows have left: a copy does not need it (slow)', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    const keys = range(1000).map((index) => `key ${index}`);
    await store.apply([log.beginEpoch(1), log.write(...keys.map((key) => put(key, 'x'.repeat(5_000))))]);
    expect(store.sizeBytes()).to.be.above(5_000_000);
    await store.apply([log.write(...keys.slice(10).map((key) => del(key)))]);
    const { sizeBytes } = await store.exportSnapshot(join(directory, 'copy.sqlite'));
    expect(store.sizeBytes()).to.be.within(pageBytesIn(sizeBytes), 2 * sizeBytes);
  });

  it('gives the disk back what deletes have freed, and the WAL when nothing comes after a checkpoint (slow)', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const emptyBytes = statSync(path).size;
    const store = await openStore();
    const keys = range(1000).map((index) => `key ${index}`);
    await store.apply([log.beginEpoch(1), log.write(...keys.map((key) => put(key, 'x'.repeat(5_000))))]);
    await store.checkpoint();
    expect(statSync(path).size).to.be.above(5_000_000);
    await store.apply([log.write(...keys.map((key) => del(key)))]);
    await store.checkpoint();
    expect([statSync(path).size, statSync(`${path}-wal`).size]).to.deep.equal([emptyBytes, 0]);
  });

  it('says by how much the next checkpoint makes its file longer (slow)', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    await store.apply([
      log.beginEpoch(1),
      log.write(...range(1000).map((index) => put(`key ${index}`, 'x'.repeat(5_000)))),
    ]);
    const expectedBytes = statSync(path).size + store.growthBytes();
    await store.checkpoint();
    expect([statSync(path).size, store.growthBytes()]).to.deep.equal([expectedBytes, 0]);
  });

  it('gives up a digest where that is wanted, which lets a checkpoint pass, and makes the next one (slow)', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    await store.apply([
      log.beginEpoch(1),
      log.write(...range(20_000).map((index) => put(`key ${index}`, 'first'))),
    ]);
    await store.checkpoint();
    const { begun, digest } = store.beginDigest();
    const ended = rejectionOf(digest);
    await begun;
    store.endDigests();
    await store.apply([log.write(put('key 1', 'second'))]);
    expect(await ended).to.include({ code: 'overloaded' });
    expect(await store.checkpoint()).to.include({ lsn: log.lsn });
    expect((await store.beginDigest().digest).sha256).to.equal(digestOf(log.fold()).sha256);
  });

  it('makes no process that ends wait for a digest (slow)', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    await store.apply([
      log.beginEpoch(1),
      log.write(...range(20_000).map((index) => put(`key ${index}`, 'first'))),
    ]);
    const { begun, digest } = store.beginDigest();
    const ended = rejectionOf(digest);
    await begun;
    await store.close({ isProcessEnding: true });
    expect(await ended).to.include({ code: 'overloaded' });
  });

  it('has in the database file alone what a checkpoint reported, while a writer goes on', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    await store.apply([log.beginEpoch(1)]);
    const load = { stopped: false };
    const writing = (async () => {
      while (!load.stopped) {
        await store.apply([
          log.write(
            ...range(200).map((index) =>
              put(`key ${(log.lsn + index * 7) % 5000}`, `${log.lsn} `.repeat(20)),
            ),
          ),
        ]);
      }
    })();

    let reported = 0;
    for (let round = 0; round < 8; round += 1) {
      const point = await store.checkpoint();
      if (point === undefined) continue;
      reported += 1;
      const copy = join(directory, `copy-${round}.sqlite`);
      copyDatabaseFileOnly(copy);
      const database = new SqliteDatabase(copy);
      try {
        const { lsn } = database.prepare<[], { lsn: number }>('SELECT lsn FROM applied').get()!;
        expect(lsn).to.be.at.least(point.lsn);
        expect(database.pragma('integrity_check', { simple: true })).to.equal('ok');
        const rows = database.prepare<[], KeyedRow>(`SELECT ${KEYED_ROW_FIELDS} FROM kv`).all();
        const table = new Map(rows.map((each) => [each.key, storedOf(each)]));
        expect(digestOf(table).sha256).to.equal(digestOf(log.fold(lsn)).sha256);
      } finally {
        database.close();
      }
    }
    load.stopped = true;
    await writing;
    expect(reported, 'checkpoints that reached the end').to.be.at.least(1);
    expect(log.lsn).to.be.greaterThan(1000);
  });

  it('reports no checkpoint while a reader stands in front of the end of the WAL', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    await store.apply([log.beginEpoch(1), log.write(put('a', '1'))]);
    const reader = new SqliteDatabase(path, { readonly: true });
    reader.exec('BEGIN');
    reader.prepare('SELECT count(*) FROM kv').get();
    await store.apply([log.write(put('a', '2'))]);
    expect(await store.checkpoint()).to.equal(undefined);
    reader.exec('ROLLBACK');
    expect(await store.checkpoint()).to.deep.equal({ lsn: log.lsn, chain: log.chain });
    reader.close();
  });

  describe('beside another connection', () => {
    let store: SqliteStore;
    let other: SqliteDatabase.Database;

    beforeEach(async () => {
      createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
      store = await openStore();
      await store.checkpoint();
      await store.apply([log.beginEpoch(1), log.write(put('a', '1'))]);
      other = new SqliteDatabase(path);
    });

    afterEach(() => other.close());

    async function lockAfterCheckpoints(): Promise<string | undefined> {
      for (const index of range(10)) {
        await store.apply([log.write(put('a', `${index}`))]);
        await store.checkpoint();
      }
      return store.foreignLock;
    }

    it('blames that reader for blocked checkpoints, even while a finished copy is open', async () => {
      const copy = await store.copyTable(join(directory, 'copy.sqlite'));
      other.exec('BEGIN; SELECT count(*) FROM kv');
      expect(await lockAfterCheckpoints()).to.equal('read');
      other.exec('ROLLBACK');
      await store.checkpoint();
      expect(store.foreignLock).to.equal(undefined);
      await copy.close();
    });

    it('blames nobody while a read of its own may be the cause', async () => {
      const rows = store.rowsAfter(0);
      await rows.next();
      expect(await lockAfterCheckpoints()).to.equal(undefined);
      other.exec('BEGIN; SELECT count(*) FROM kv');
      await rows.return();
      expect(await lockAfterCheckpoints()).to.equal('read');
    });

    it('reports its write lock, and applies the same batch afterwards (slow)', async () => {
      const batch = log.write(put('a', '2'));
      other.exec('BEGIN IMMEDIATE');
      await rejectionOf(store.apply([batch]));
      expect(store.foreignLock).to.equal('write');
      other.exec('ROLLBACK');
      await store.apply([batch]);
      expect([store.foreignLock, store.get('a')?.value]).to.deep.equal([undefined, '2']);
    });

    it('does not call the database damaged if it is locked at a start (slow)', async () => {
      await store.close();
      other.exec('PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE');
      expect(String(await rejectionOf(openStore()))).to.include('another process');
    });
  });

  it('keeps the WAL file bounded though the writer never pauses (slow)', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    await store.apply([log.beginEpoch(1)]);
    // Short transactions and long checkpoints: something is always committed before a checkpoint ends.
    const load = { stopped: false, transactions: 0 };
    const value = 'x'.repeat(1000);
    const writing = (async () => {
      while (!load.stopped) {
        await store.apply([
          log.write(...range(400).map((index) => put(`key ${(index * 7919 + log.lsn) % 20_000}`, value))),
        ]);
        load.transactions += 1;
      }
    })();
    // Each transaction adds about 1.6 MiB to the WAL, all together more than five times what is allowed.
    for (let rounds = 1; rounds <= 8; rounds += 1) {
      while (load.transactions < rounds * 15) await new Promise((resolve) => setTimeout(resolve, 1));
      await store.checkpoint();
    }
    load.stopped = true;
    await writing;
    expect(statSync(`${path}-wal`).size).to.be.lessThan(3 * WAL_BYTES_MAX);
  });

  it('reports what each transaction wrote, also after the WAL has restarted', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    await store.apply([log.beginEpoch(1)]);
    for (const [key, bytes] of Object.entries({ a: 400_000, b: 200_000, c: 900_000 })) {
      if (key === 'c') await store.checkpoint(() => true);
      await store.apply([log.write(put(key, 'x'.repeat(bytes)))]);
      expect(store.lastWrittenBytes, key).to.be.within(bytes, bytes + 50_000);
    }
  });

  it('keeps the size of the WAL file between two transactions under load, and truncates it afterwards (slow)', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    await store.checkpoint();
    await store.apply([log.beginEpoch(1), log.write(put('a', 'x'.repeat(100_000)))]);
    await store.checkpoint(() => true);
    expect(statSync(`${path}-wal`).size).to.be.above(100_000);
    await store.apply([log.write(put('b', '2'))]);
    await store.checkpoint(() => false);
    expect(statSync(`${path}-wal`).size).to.equal(0);
  });

  it('finds after a crash of the process what was applied, and says where it ends', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    await store.apply([log.beginEpoch(1), log.write(put('a', '1'))]);
    await store.checkpoint();
    await store.apply([log.write(put('a', '2'), put('b', '2'))]);
    const copy = join(directory, 'crashed.sqlite');
    expect(spawnSync('cp', [path, copy]).status).to.equal(0);
    expect(spawnSync('cp', [`${path}-wal`, `${copy}-wal`]).status).to.equal(0);
    const recovered = await openStore(copy);
    expect(recovered.applied).to.include({ lsn: 4, chain: log.chain });
    expect(recovered.get('b')).to.deep.equal(row('2', 4));
  });

  it('leaves no -wal file behind after a clean close', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    await store.apply([log.beginEpoch(1), log.write(put('a', '1'))]);
    await store.close();
    expect(existsSync(`${path}-wal`)).to.equal(false);
  });

  it('refuses what is no Shiplog database', async () => {
    new SqliteDatabase(path).exec('CREATE TABLE other(x)').close();
    expect((await refusal(path)).message).to.match(
      /is no Shiplog database: its application id is 0x00000000, expected 0x53686970/,
    );
  });

  it('refuses a file that is not SQLite', async () => {
    writeFileSync(path, 'something else, and longer than the header of a database. '.repeat(20));
    expect((await refusal(path)).message).to.match(/file is not a database/);
  });

  it('notes the file where a damaged page is met, and fails only that call', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    await (
      await openStore()
    ).apply([
      log.beginEpoch(1),
      ...range(400).map((index) => log.write(put(`key ${index}`, 'v'.repeat(200)))),
    ]);
    await opened.pop()!.close();
    const content = readFileSync(path);
    // All pages but those of the schema and of the position, which are read when the store is opened.
    for (let page = 6; page < content.length / 4096; page += 1) {
      content.fill(0xff, page * 4096, page * 4096 + 16);
    }
    writeFileSync(path, content);
    const store = await openStore();
    expect(() => range(400).map((index) => store.get(`key ${index}`))).to.throw(DamagedTableError);
    expect(store.damage.reason).to.equal(
      `can't read from ${path}: database disk image is malformed (SQLITE_CORRUPT): ` +
        "a page is corrupt, or the disk can't read it (see the kernel's log)",
    );
    // The end of the turn is the end of its transaction, and that fails once more.
    await new Promise((resolve) => setImmediate(resolve));
    const { begun, digest } = store.beginDigest();
    await begun;
    expect(await rejectionOf(digest)).to.include({ code: 'store-failed' });
    const writing = store.apply(range(400).map((index) => log.write(put(`key ${index}`, 'w'.repeat(200)))));
    expect(await rejectionOf(writing))
      .to.have.property('reason')
      .that.contains(`can't write to ${path}: `);
  });

  it('refuses a missing file instead of creating one', async () => {
    await refusal(path);
    expect(existsSync(path)).to.equal(false);
  });

  it('refuses a newer format and says what to do', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const database = new SqliteDatabase(path);
    database.pragma('user_version = 15');
    database.close();
    const error = await refusal(path);
    expect(isShiplogError(error, 'data-directory-invalid')).to.equal(true);
    expect(error.message).to.match(
      /has format 15, this version of Shiplog reads up to 14: run the newer Shiplog/,
    );
  });

  it('takes binary values in a rewind', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const log = new LogWriter();
    let store = await SqliteStore.open({ path });
    await store.apply([log.beginEpoch(1)]);
    const { lsn, chain, history } = store.applied;
    await store.apply([log.write(put('a', 'of the tail'))]);
    await store.close();
    const shared = { value: BINARY, lsn, expiresAtMs: null };
    await rewindSqliteDatabase(path, {
      point: { lsn, chain },
      history,
      keys: ['a'],
      rows: [{ key: 'a', ...shared }],
    });
    store = await SqliteStore.open({ path });
    const found = store.get('a');
    await store.close();
    expect(found).to.deep.equal(shared);
  });

  it('forgets answers that are too old or too many, the oldest first and a few at a time', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const log = new LogWriter();
    const answersOf = (batch: Batch): number[] =>
      operationsOf(batch).map((_, index) => batch.firstLsn + index);
    const apply = async (count: number, wallMs: number): Promise<number[]> => {
      const batch = log.write(
        ...Array.from({ length: count }, (_, index) => ({
          ...answer('a'),
          requestId: (log.lsn + index + 1).toString(16).padStart(32, '0'),
        })),
      );
      await store.apply([{ ...batch, wallMs }]);
      return answersOf(batch);
    };
    const isKept = (lsn: number): boolean =>
      store.idempotencyRecordOf(Buffer.from(lsn.toString(16).padStart(32, '0'), 'hex')) !== undefined;
    let store = await SqliteStore.open({ path, idempotencyBounds: { keptMs: 1_000, countMax: 500 } });
    await store.apply([log.beginEpoch(1)]);
    const first = await apply(300, 10_000);
    const second = await apply(250, 10_500);
    expect([first.filter(isKept).length, second.filter(isKept).length], 'too many').to.deep.equal([250, 250]);
    expect(first.findIndex(isKept), 'the oldest went').to.equal(50);
    await store.close();
    store = await SqliteStore.open({ path, idempotencyBounds: { keptMs: 1_000, countMax: 500 } });
    for (let round = 0; round < 3; round += 1) {
      await store.apply([{ ...log.write(put('a', '1')), wallMs: 11_200 }]);
    }
    expect([first.filter(isKept).length, second.filter(isKept).length], 'too old').to.deep.equal([0, 250]);
    await store.close();
  });

  it('refuses a database with a trigger in it', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    new SqliteDatabase(path).exec('CREATE TRIGGER evil AFTER INSERT ON kv BEGIN DELETE FROM kv; END').close();
    expect((await refusal(path)).message).to.match(/other tables than a Shiplog database: evil/);
  });

  it('creates no database over an existing one', () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    expect(() => createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID })).to.throw(/exists already/);
  });

  it('rolls a transaction back when the disk is full, and carries the same one out when there is space again', async function () {
    requires(this, 'root', 'mount', 'mkfs.ext4');
    const mountPoint = mountSmallDisk();
    try {
      const small = join(mountPoint, 'table.sqlite');
      createSqliteDatabase(small, { clusterId: TEST_CLUSTER_ID });
      const store = await SqliteStore.open({ path: small });
      try {
        await store.apply([log.beginEpoch(1), log.write(put('a', '1'))]);
        const before = store.applied;
        run('sh', ['-c', `head -c 9M /dev/zero > ${mountPoint}/filler`]);
        const batch = log.write(...range(4).map((index) => put(`large ${index}`, 'x'.repeat(1_000_000))));
        const error = await store.apply([batch]).catch((reason: unknown) => reason);
        expect(error).to.be.instanceOf(DiskFullError);
        expect(store.applied).to.equal(before);
        expect(store.get('a')).to.deep.equal(row('1', 2));
        expect(store.get('large 0')).to.equal(undefined);

        run('rm', [join(mountPoint, 'filler')]);
        await store.apply([batch]);
        expect(store.get('large 3')?.lsn).to.equal(6);
        expect(await store.checkpoint()).to.include({ lsn: 6 });
      } finally {
        await store.close();
      }
    } finally {
      run('umount', [mountPoint]);
    }
  });

  it('needs the log no more for what it holds when it is opened on a full disk', async function () {
    requires(this, 'root', 'mount', 'mkfs.ext4');
    const mountPoint = mountSmallDisk();
    try {
      const small = join(mountPoint, 'table.sqlite');
      createSqliteDatabase(small, { clusterId: TEST_CLUSTER_ID });
      const filling = await SqliteStore.open({ path: small });
      await filling.apply([
        log.beginEpoch(1),
        log.write(...range(4).map((index) => put(`large ${index}`, 'x'.repeat(1_000_000)))),
      ]);
      run('sh', ['-c', `! cat /dev/zero > ${mountPoint}/filler`]);
      await filling.close();
      const store = await SqliteStore.open({ path: small });
      try {
        expect(await store.checkpoint()).to.deep.equal({ lsn: 5, chain: log.chain });
        await store.apply([log.write(put('a', '1'))]).catch(() => {});
        expect(
          await store.checkpoint().catch((reason: unknown) => reason),
          'where a later one finds no room',
        ).to.be.instanceOf(DiskFullError);
      } finally {
        await store.close();
      }
    } finally {
      run('umount', [mountPoint]);
    }
  });

  it('says of a database that can not be opened on a full disk that the disk is full', async function () {
    requires(this, 'root', 'mount');
    const mountPoint = join(directory, 'mount');
    run('mkdir', [mountPoint]);
    // In memory, since it is full to the last byte.
    run('mount', ['-t', 'tmpfs', '-o', 'size=1M', 'tmpfs', mountPoint]);
    try {
      const small = join(mountPoint, 'table.sqlite');
      createSqliteDatabase(small, { clusterId: TEST_CLUSTER_ID });
      run('sh', ['-c', `! cat /dev/zero > ${mountPoint}/filler`]);
      const error = await SqliteStore.open({ path: small }).catch((reason: unknown) => reason);
      expect(error).to.be.instanceOf(DiskFullError).with.property('message').that.includes(small);
    } finally {
      run('umount', [mountPoint]);
    }
  });

  it('writes to its own files alone, and needs no further descriptor for it (slow)', async function () {
    requires(this, 'prlimit');
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    await store.apply([log.beginEpoch(1)]);
    await withoutDescriptors(async () => {
      for (let round = 0; round < 5; round += 1) {
        await store.apply([
          log.write(
            ...range(4_000).map((index) => put(`key ${(index * 7_919) % 20_000}`, 'x'.repeat(200 + round))),
          ),
        ]);
        expect(await store.checkpoint()).to.include({ lsn: store.applied.lsn });
      }
    });
    expect(store.get('key 0')?.value).to.have.length(204);
  });

  it('names the file where SQLite can not write', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    new SqliteDatabase(path).exec('DROP TABLE kv').close();
    const error = await store
      .apply([log.beginEpoch(1), log.write(put('a', '1'))])
      .catch((reason: unknown) => reason);
    expect(error)
      .to.be.instanceOf(ShiplogError)
      .and.include({
        code: 'store-failed',
        message: `can't write to ${path}: no such table: kv (SQLITE_ERROR)`,
      });
  });

  it('refuses in its writer what does not follow the position in the file, and changes nothing', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const writer = new StoreThread('writer');
    try {
      await writer.call('open', { path, mode: 'write' });
      const end = { lsn: 1, chain: 80 };
      const request = {
        end,
        payload: Uint8Array.from(encodeOperations([put('a', '1')])),
        wallMs: 1,
        epochs: null,
      };
      for (const after of [
        { lsn: 7, chain: 0 },
        { lsn: 0, chain: 1 },
      ]) {
        const error = await writer.call('apply', { ...request, after }).catch((reason: unknown) => reason);
        expect((error as Error).message).to.match(
          /the database holds LSN 0 with chain 0, the batch follows [07] with [01]/,
        );
      }
      await writer.call('apply', { ...request, after: { lsn: 0, chain: 0 } });
    } finally {
      await writer.close();
    }
    const store = await openStore();
    expect(store.applied).to.include({ lsn: 1, chain: 80 });
  });

  for (const [what, sql] of [
    ['a value was changed', "UPDATE kv SET value = 'forged' WHERE key = 'key 700'"],
    [
      'two values were swapped',
      "UPDATE kv SET value = CASE key WHEN 'key 1' THEN '2' ELSE '1' END WHERE key IN ('key 1', 'key 2')",
    ],
    ['a row was deleted', "DELETE FROM kv WHERE key = 'key 999'"],
    ['a row was added', "INSERT INTO kv(key, value, lsn) VALUES ('foreign', 'x', 3)"],
  ] as const) {
    it(`finds that ${what} behind its back, and what is written later is right`, async () => {
      createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
      const store = await openStore();
      await store.apply([
        log.beginEpoch(1),
        log.write(...range(1000).map((index) => put(`key ${index}`, `${index}`))),
      ]);
      expect((await checked(store)).isSound).to.equal(null);
      expect((await checked(store)).isSound).to.equal(true);
      const foreign = new SqliteDatabase(path);
      expect(foreign.prepare(sql).run().changes).to.be.greaterThan(0);
      renewChecksums(foreign);
      foreign.close();
      expect(await checked(store)).to.include({ isSound: false, digest: rollingDigestOf(log.fold()) });
      await store.apply([
        log.write(
          ...range(1000).map((index) => put(`key ${index}`, 'again')),
          put('new', '1'),
          del('foreign'),
        ),
      ]);
      for (const key of ['key 999', 'key 1', 'new']) {
        expect(store.get(key)).to.deep.equal(log.fold().get(key));
      }
    });
  }

  it('knows its rolling digest after a transaction that was rolled back', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    await store.apply([log.beginEpoch(1), log.write(put('a', '1'), put('b', '2'))]);
    await checked(store);
    const foreign = new SqliteDatabase(path);
    foreign.exec(
      "CREATE TRIGGER refusal BEFORE INSERT ON kv WHEN new.key = 'c' BEGIN SELECT RAISE(ABORT, " +
        "'refused'); END",
    );
    const batch = log.write(put('a', '2'), del('b'), put('c', '3'));
    expect(await store.apply([batch]).catch((error: unknown) => error)).to.match(/refused/);
    foreign.exec('DROP TRIGGER refusal');
    foreign.close();
    await store.apply([batch]);
    expect(store.rollingDigest).to.deep.equal({ lsn: log.lsn, digest: rollingDigestOf(log.fold()) });
    expect((await checked(store)).isSound).to.equal(true);
  });

  it('holds on to a pinned state for as long as it takes until the digest is made', async () => {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const store = await openStore();
    await store.apply([log.beginEpoch(1), log.write(put('a', '1'))]);
    const thread = new StoreThread('digest');
    try {
      await thread.call('open', { path, mode: 'read' });
      expect(await thread.call('pin', undefined)).to.deep.equal({ lsn: 2, chain: log.chain });
      await store.apply([log.write(put('a', '2'))]);
      expect(await thread.call('digest', { currentRound: new Int32Array(1), round: 0 })).to.deep.equal(
        digestOf(log.fold(2)),
      );
    } finally {
      await thread.close();
    }
  });

  it('fails calls that make no sense, and calls after its end, without crashing', async () => {
    const thread = new StoreThread('writer');
    const error = await thread.call('apply', null as never).catch((reason: unknown) => reason);
    expect(isShiplogError(error, 'store-failed')).to.equal(true);
    await thread.close();
    const after = await thread
      .call('scan', { name: 'countRows', request: undefined })
      .catch((reason: unknown) => reason);
    expect(isShiplogError(after, 'store-failed')).to.equal(true);
  });

  it('says why a thread crashed', async () => {
    // As where the program's files are replaced while it runs.
    process.once('worker', (worker) => {
      worker.emit('error', new Error("Cannot find package 'better-sqlite3'"));
      void worker.terminate();
    });
    const thread = new StoreThread('export');
    const error = await thread
      .call('scan', { name: 'countRows', request: undefined })
      .catch((reason: unknown) => reason);
    await thread.close();
    expect((error as Error).message).to.equal(
      "the store's export thread crashed: Cannot find package 'better-sqlite3'",
    );
  });

  async function refusal(at: string): Promise<Error> {
    try {
      await openStore(at);
    } catch (error) {
      expect(isShiplogError(error)).to.equal(true);
      return error as Error;
    }
    throw new Error(`${at} was opened`);
  }
});

function run(command: string, args: readonly string[]): void {
  const { status, stderr, error } = spawnSync(command, args);
  if (status !== 0) throw new Error(`${command} ${args.join(' ')}: ${error?.message ?? stderr.toString()}`);
}
