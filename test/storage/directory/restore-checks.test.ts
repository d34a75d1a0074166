import { copyFileSync, existsSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { createSandbox } from 'sinon';
import { messageOf } from '../../../lib/base/errors.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { RealDisk } from '../../../lib/env/disk/real-disk.ts';
import { RealRandom } from '../../../lib/env/real-environment.ts';
import { restoreDirectory } from '../../../lib/storage/directory/restore.ts';
import {
  TRAILER_BYTES,
  appendTrailer,
  removeTrailer,
} from '../../../lib/storage/sqlite/copy/snapshot-trailer.ts';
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
    expect(await restore(backup).catch(messageOf)).to.include('has changed since it was saved');
  });

  it('refuses a backup whose index was damaged before it was saved', async () => {
    const backup = await saveBackup('damaged');
    await removeTrailer(backup);
    damageIndex(backup);
    appendTrailer(backup);
    expect(await restore(backup).catch(messageOf)).to.match(/damaged is damaged: .*index/);
  });

  const flipAt = (offsetIn: (file: Buffer) => number, mask: number) => (file: Buffer) => {
    file[offsetIn(file)]! ^= mask;
    return file;
  };
  const MISMATCH = 'has changed since it was saved: it does not match the SHA-256 at its end';
  const MISSING = 'has changed since it was saved: it lacks the SHA-256 at its end';

  for (const [what, change, finding] of [
    ['a flipped bit in a value', flipAt((file) => file.indexOf('value 777'), 1), MISMATCH],
    ['a flipped bit in its trailer', flipAt((file) => file.length - 1, 1), MISMATCH],
    ['a flipped bit that names an older format', flipAt(() => 63, 2), MISMATCH],
    ['a flipped bit that names a newer format', flipAt(() => 63, 16), MISMATCH],
    ['a flipped bit in its magic string', flipAt(() => 0, 1), MISMATCH],
    ['its trailer cut off', (file: Buffer) => file.subarray(0, -TRAILER_BYTES), MISSING],
    ['its last byte cut off', (file: Buffer) => file.subarray(0, -1), MISSING],
    ['a byte appended', (file: Buffer) => Buffer.concat([file, Buffer.from('\n')]), MISSING],
  ] as const) {
    it(`refuses a backup with ${what}, and leaves no directory`, async () => {
      const backup = await saveBackup(what);
      writeFileSync(backup, change(readFileSync(backup)));
      expect(await restore(backup).catch(messageOf)).to.include(`${backup} ${finding}`);
      expect(existsSync(`${backup}-restored`)).to.equal(false);
    });
  }

  it('keeps a directory that was there before a refusal', async () => {
    const backup = await saveBackup('refused');
    damageIndex(backup);
    mkdirSync(`${backup}-restored`);
    expect(await restore(backup).catch(messageOf)).to.include(MISMATCH);
    expect(readdirSync(`${backup}-restored`)).to.deep.equal(['lock']);
  });

  it('restores a backup of 1.2.0, which has no trailer', async () => {
    const backup = join(fixture.directory, 'older');
    copyFileSync(join(import.meta.dirname, '../../fixtures/v1.2/paged/snapshot.sqlite'), backup);
    expect(await restore(backup))
      .to.have.property('lsn')
      .above(0);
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
