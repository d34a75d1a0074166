/** These tests imitate macOS by the value of `process.platform`, so they run on every system. */
import fs from 'node:fs';
import { expect } from 'chai';
import { createSandbox } from 'sinon';
import { DiskFullError } from '../../../lib/base/errors.ts';
import { fileMarkOf, isSameFile } from '../../../lib/env/disk/file-mark.ts';
import { RealDisk } from '../../../lib/env/disk/real-disk.ts';
import { SystemError } from '../../../lib/env/system-error.ts';
import { openUnchecked, openWriter } from '../../../lib/storage/sqlite/format/sqlite-connection.ts';
import { createSqliteDatabase } from '../../../lib/storage/sqlite/sqlite-store.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { makeTemporaryDirectory } from '../../env/temporary-directory.ts';
import { until } from '../../support/until.ts';

describe('on macOS', () => {
  const sandbox = createSandbox();
  const disk = new RealDisk();
  const bytes = [Buffer.from('abc')];
  let root: string;
  let removeRoot: () => Promise<void>;

  beforeEach(async () => {
    ({ path: root, remove: removeRoot } = await makeTemporaryDirectory());
    // SQLite's binary is loaded first, because its name depends on the platform.
    createSqliteDatabase(`${root}/table`, { clusterId: '0'.repeat(32) });
    sandbox.stub(process, 'platform').value('darwin');
  });
  afterEach(async () => {
    sandbox.restore();
    await removeRoot();
  });

  it('a durable write ends only after a sync, because O_DSYNC does not flush the drive', async () => {
    const sync = sandbox.stub(fs, 'fdatasync');
    const file = await disk.open(`${root}/log`, { mode: 'create', dataSync: true });
    let writtenBytes: number | undefined;
    const writing = file.writeAt(0, bytes).then((count) => (writtenBytes = count));
    await until(() => sync.called || writtenBytes !== undefined);
    expect(writtenBytes).to.equal(undefined);
    expect(fs.readFileSync(`${root}/log`, 'utf8')).to.equal('abc');
    sync.yield(null);
    expect(await writing).to.equal(3);
    await file.close();
  });

  it('a durable write fails if its sync fails, and never as a full disk, which would be retried', async () => {
    sandbox.stub(fs, 'fdatasync').yields(Object.assign(new Error('no space'), { code: 'ENOSPC' }));
    const file = await disk.open(`${root}/log`, { mode: 'create', dataSync: true });
    const error = await rejectionOf(file.writeAt(0, bytes));
    expect(error).to.be.instanceOf(SystemError).and.not.instanceOf(DiskFullError);
    await file.close();
  });

  it('any other write is not synced', async () => {
    const sync = sandbox.spy(fs, 'fdatasync');
    const file = await disk.open(`${root}/copy`, { mode: 'create' });
    await file.writeAt(0, bytes);
    await file.close();
    expect(sync.called).to.equal(false);
  });

  it("SQLite's commits and checkpoints flush the drive", () => {
    for (const database of [
      openWriter(`${root}/table`),
      openUnchecked(`${root}/table`, { readonly: false }),
    ]) {
      const flags = ['fullfsync', 'checkpoint_fullfsync'].map((name) =>
        database.pragma(name, { simple: true }),
      );
      database.close();
      expect(flags).to.deep.equal([1, 1]);
    }
  });

  it('the mark of a lock file has its inode, because a copy can keep the creation time', async () => {
    const lock = await disk.lock(`${root}/lock`);
    await lock.release();
    expect(lock.fileMark).to.match(new RegExp(`inode-${fs.statSync(`${root}/lock`, { bigint: true }).ino}$`));
  });

  it('a mark that an earlier release stored still names its file', () => {
    const mark = fileMarkOf({ birthtimeNs: 12n, ino: 34n });
    const stored = ['born-12', mark, 'born-1', 'born-12-inode-3'];
    expect(stored.map((each) => isSameFile(each, mark))).to.deep.equal([true, true, false, false]);
  });
});
