import { expect } from 'chai';
import { closeSync, existsSync, fsyncSync, openSync, readFileSync, writeSync } from 'node:fs';

import { requires } from '../../../support/requires.ts';
import { type FileSystem, LoopDisk } from '../rig/loop-disk.ts';
import { POWER_REQUIREMENTS, cutPower } from './power.ts';
import { Workbench } from '../rig/workbench.ts';

describe('a power cut', function () {
  let workbench: Workbench | undefined;

  before(function () {
    requires(this, ...POWER_REQUIREMENTS);
    workbench = Workbench.open();
  });

  after(() => workbench?.close());

  for (const fileSystem of ['ext4', 'xfs', 'btrfs'] as const) {
    it(`on ${fileSystem} keeps what was synced and forgets what was not`, async function () {
      requires(this, `mkfs.${fileSystem}`);
      await cutAndLook(fileSystem);
    });
  }

  async function cutAndLook(fileSystem: FileSystem): Promise<void> {
    const disk = await LoopDisk.make(workbench!, `disk-${fileSystem}`, { fileSystem });
    const path = `${disk.mountPoint}/file`;
    const file = openSync(path, 'w');
    writeSync(file, 'synced;');
    fsyncSync(file);
    const directory = openSync(disk.mountPoint, 'r');
    fsyncSync(directory);
    closeSync(directory);
    writeSync(file, 'not synced');
    const unsynced = openSync(`${disk.mountPoint}/unsynced`, 'w');
    writeSync(unsynced, 'neither');

    await cutPower([disk]);
    expect(() => fsyncSync(file)).to.throw('EIO');
    closeSync(file);
    closeSync(unsynced);
    await disk.mountAgain();

    expect(readFileSync(path, 'utf8')).to.equal('synced;');
    expect(existsSync(`${disk.mountPoint}/unsynced`)).to.equal(false);
  }

  it('leaves no mount behind', async () => {
    const another = Workbench.open();
    const disk = await LoopDisk.make(another, 'disk');
    expect(readFileSync('/proc/mounts', 'utf8')).to.include(disk.mountPoint);
    another.close();
    expect(readFileSync('/proc/mounts', 'utf8')).not.to.include(disk.mountPoint);
    expect(existsSync(another.directory)).to.equal(false);
  });
});
