import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DiskFullError } from '../../../../lib/base/errors.ts';
import { createSqliteDatabase, SqliteStore } from '../../../../lib/storage/sqlite/sqlite-store.ts';
import { rewindDatabaseFile } from '../../../../lib/storage/sqlite/write/table-rewind.ts';
import { LogWriter, put, row } from '../../../support/log-writer.ts';
import { requires } from '../../../support/requires.ts';
import { attached, detached } from '../../../faults/torture/rig/strace.ts';
import { TEST_CLUSTER_ID } from '../store-suite.ts';

describe('a table that can not be written', () => {
  let directory: string;
  let path: string;
  let log: LogWriter;

  before(function () {
    requires(this, 'strace', 'root');
  });
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-sqlite-code-'));
    path = join(directory, 'table.sqlite');
    log = new LogWriter();
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
  });

  afterEach(() => rm(directory, { recursive: true, force: true }));

  /** Lets a system call fail while `work` runs, on these files and on the probe for free space. */
  async function whileFailing<Result>(
    error: 'EDQUOT' | 'EIO',
    files: readonly string[],
    work: () => Promise<Result>,
    call: 'pwrite64' | 'fsync' = 'pwrite64',
  ): Promise<Result> {
    const paths = [...files, join(directory, 'space-probe')].flatMap((file) => ['-P', file]);
    const tracer = spawn(
      'strace',
      [
        '-f',
        '-p',
        String(process.pid),
        '-o',
        '/dev/null',
        '-e',
        `trace=${call}`,
        '-e',
        `inject=${call}:error=${error}`,
        ...paths,
      ],
      { stdio: ['ignore', 'ignore', 'pipe'] },
    );
    await attached(tracer);
    try {
      return await work();
    } finally {
      await detached(tracer);
    }
  }

  it('has no space where a quota is used up, and takes the same transaction when there is some again', async () => {
    const store = await SqliteStore.open({ path });
    await store.apply([log.beginEpoch(1)]);
    const batch = log.write(put('a', '1'));
    const error = await whileFailing('EDQUOT', [`${path}-wal`], () =>
      store.apply([batch]).catch((reason: unknown) => reason),
    );
    expect(error).to.be.instanceOf(DiskFullError);
    await store.apply([batch]);
    expect(store.get('a')).to.deep.equal(row('1', 2));
    await store.close();
  });

  it('has failed where its disk is broken', async () => {
    const store = await SqliteStore.open({ path });
    const batch = log.beginEpoch(1);
    const error = await whileFailing('EIO', [`${path}-wal`], () =>
      store.apply([batch]).catch((reason: unknown) => reason),
    );
    expect(error)
      .to.include({ code: 'store-failed' })
      .with.property('message')
      .that.includes('SQLITE_IOERR_WRITE');
    await store.close();
  });

  it('reports a sync that fails while it closes, and keeps its rows', async () => {
    const store = await SqliteStore.open({ path });
    await store.apply([log.beginEpoch(1), log.write(put('a', '1'))]);
    const error = await whileFailing('EIO', [path], () => store.close(), 'fsync').catch(
      (reason: unknown) => reason,
    );
    expect(String(error)).to.include(path).and.to.include('SQLITE_IOERR_FSYNC');
    const reopened = await SqliteStore.open({ path });
    expect(reopened.get('a')).to.deep.equal(row('1', 2));
    await reopened.close();
  });

  it('reports a sync that fails at the end of a rewind', async () => {
    const store = await SqliteStore.open({ path });
    const { lsn, chain } = store.applied;
    await store.apply([log.beginEpoch(1), log.write(put('a', '1'))]);
    await store.close();
    const rewind = async (): Promise<void> =>
      rewindDatabaseFile({ path, point: { lsn, chain }, epochs: [], keys: ['a'], rows: [] });
    const error = await whileFailing('EIO', [path], rewind, 'fsync').catch((reason: unknown) => reason);
    expect(error).to.include({ code: 'SQLITE_IOERR_FSYNC' });
  });

  it('closes with a used-up quota, and keeps its rows', async () => {
    const store = await SqliteStore.open({ path });
    await store.apply([log.beginEpoch(1), log.write(put('a', '1'))]);
    await whileFailing('EDQUOT', [path], () => store.close());
    const reopened = await SqliteStore.open({ path });
    expect(reopened.get('a')).to.deep.equal(row('1', 2));
    await reopened.close();
  });

  it('needs the log no more for what it holds when it is opened with a used-up quota', async () => {
    const before = await SqliteStore.open({ path });
    await before.apply([log.beginEpoch(1), log.write(put('a', '1'))]);
    const store = await SqliteStore.open({ path });
    const point = await whileFailing('EDQUOT', [path], () => store.checkpoint());
    expect(point).to.deep.equal({ lsn: 2, chain: log.chain });
    await store.close();
    await before.close();
  });
});
