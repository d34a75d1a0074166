import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { createSandbox } from 'sinon';
import { messageOf } from '../../../lib/base/errors.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { RealDisk } from '../../../lib/env/disk/real-disk.ts';
import { RealRandom } from '../../../lib/env/real-random.ts';
import { restoreDirectory } from '../../../lib/storage/directory/restore.ts';
import { StoreThread } from '../../../lib/storage/sqlite/store-thread.ts';
import { SnapshotFixture } from '../snapshot/snapshot-fixture.ts';

/** Makes a key differ between its row and the index. Every page stays well-formed. */
function damageIndex(path: string): void {
  writeFileSync(path, readFileSync(path, 'latin1').replace('key 777', 'key 77~'), 'latin1');
}

describe('the checks of a backup that is restored', () => {
  const disk = new RealDisk();
  const sandbox = createSandbox();
  let fixture: SnapshotFixture;

  before(async () => {
    fixture = await SnapshotFixture.create();
  });

  afterEach(() => sandbox.restore());

  after(() => fixture.dispose());

  async function saveBackup(name: string): Promise<string> {
    const { path, sha256 } = await fixture.store.exportSnapshot(join(fixture.directory, name));
    await sha256;
    return path;
  }

  function restore(backup: string): Promise<unknown> {
    const environment = { disk, random: new RealRandom() };
    return restoreDirectory(backup, `${backup}-restored`, { environment, logger: SILENT_LOGGER });
  }

  it('compares the indexes with the rows only once', async () => {
    const backup = await saveBackup('unchanged');
    const call = sandbox.spy(StoreThread.prototype, 'call');
    await restore(backup);
    const checks = call.args.flatMap(([, request]) => (request as { check?: string }).check ?? []);
    expect(checks).to.deep.equal(['all']);
  });

  it('refuses a backup whose index changes between its check and its copy', async () => {
    const backup = await saveBackup('changing');
    const open = disk.open.bind(disk);
    sandbox.stub(disk, 'open').callsFake((path, options) => {
      if (path === backup) damageIndex(path);
      return open(path, options);
    });
    expect(await restore(backup).catch(messageOf)).to.match(/is damaged: .*index/);
  });

  it('refuses a copy whose index was damaged on the way', async () => {
    const backup = await saveBackup('miscopied');
    const open = disk.open.bind(disk);
    sandbox.stub(disk, 'open').callsFake(async (path, options) => {
      const file = await open(path, options);
      if (path.endsWith('.part')) sandbox.stub(file, 'sync').callsFake(async () => damageIndex(path));
      return file;
    });
    expect(await restore(backup).catch(messageOf)).to.match(/is damaged: .*index/);
  });
});
