import { readdirSync, readlinkSync, writeFileSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { setTimeout } from 'node:timers/promises';
import { expect } from 'chai';
import { stub } from 'sinon';
import { RealClock } from '../../../../lib/env/time/real-clock.ts';
import { EarlyFlush } from '../../../../lib/storage/sqlite/write/early-flush.ts';
import { KnownStates } from '../../../../lib/storage/sqlite/check/known-states.ts';
import { SnapshotRun } from '../../../../lib/storage/sqlite/copy/snapshot-run.ts';
import type { StoreThread } from '../../../../lib/storage/sqlite/store-thread.ts';
import { rejectionOf } from '../../../env/rejection.ts';
import { makeTemporaryDirectory } from '../../../env/temporary-directory.ts';
import { until } from '../../../support/until.ts';
import { requires } from '../../../support/requires.ts';

function openFiles(): readonly string[] {
  return readdirSync('/proc/self/fd').flatMap((descriptor) => {
    try {
      return [readlinkSync(`/proc/self/fd/${descriptor}`)];
    } catch {
      return [];
    }
  });
}

describe('the early flush', () => {
  it('keeps the database file open until it is closed, since closing drops the locks of SQLite', async function () {
    requires(this, 'linux');
    const { path: directory, remove } = await makeTemporaryDirectory();
    const path = `${directory}/table.sqlite`;
    writeFileSync(path, 'old');
    const flush = new EarlyFlush(path, new RealClock());
    await flush.during(until(() => openFiles().includes(path)));
    expect(openFiles()).to.include(path);

    await flush.close();
    expect(openFiles().filter((file) => file.startsWith(path))).to.deep.equal([]);
    await remove();
  });

  it('syncs a file that appears only after the work has begun', async function () {
    requires(this, 'linux');
    const { path: directory, remove } = await makeTemporaryDirectory();
    const path = `${directory}/copy.sqlite`;
    const flush = new EarlyFlush(path, new RealClock());
    const copying = setTimeout(200).then(() => {
      writeFileSync(path, 'copy');
      return until(() => openFiles().includes(path));
    });
    await flush.during(copying);
    await flush.close();
    expect(openFiles()).not.to.include(path);
    await remove();
  });

  it('fails the work if a sync meets an I/O error', async () => {
    const { path: directory, remove } = await makeTemporaryDirectory();
    const path = `${directory}/table.sqlite`;
    await using file = await open(path, 'w');
    const ioError = Object.assign(new Error('i/o error'), { code: 'EIO', syscall: 'fdatasync' });
    const datasync = stub(Object.getPrototypeOf(file) as FileHandle, 'datasync').rejects(ioError);
    const flush = new EarlyFlush(path, new RealClock());
    try {
      expect(await rejectionOf(flush.during(until(() => datasync.callCount >= 2)))).to.equal(ioError);
    } finally {
      datasync.restore();
      await flush.close();
      await remove();
    }
  });

  it('removes a copy of the table whose sync meets an I/O error', async () => {
    const { path: directory, remove } = await makeTemporaryDirectory();
    const path = `${directory}/copy.sqlite`;
    await using file = await open(directory);
    const ioError = Object.assign(new Error('i/o error'), { code: 'EIO', syscall: 'fdatasync' });
    const datasync = stub(Object.getPrototypeOf(file) as FileHandle, 'datasync').rejects(ioError);
    try {
      const thread = { call: () => until(() => datasync.callCount >= 2) } as unknown as StoreThread;
      const knownStates = new KnownStates({ clusterId: '', lsn: 0, chain: 0 });
      const run = new SnapshotRun({ thread, path, knownStates, onDraft: undefined, digest: stub() });
      const running = run.run();
      writeFileSync(path, '');
      expect(await rejectionOf(running)).to.include({ code: 'store-failed' });
      expect(readdirSync(directory)).to.deep.equal([]);
    } finally {
      datasync.restore();
      await remove();
    }
  });
});
