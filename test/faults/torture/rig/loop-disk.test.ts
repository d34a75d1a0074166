import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, writeFileSync } from 'node:fs';

import { requires } from '../../../support/requires.ts';
import { LOOP_DISK_REQUIREMENTS, LoopDisk } from './loop-disk.ts';
import { Workbench } from './workbench.ts';

describe('LoopDisk', function () {
  let workbench: Workbench;
  let disk: LoopDisk;
  let path: string;

  before(async function () {
    requires(this, ...LOOP_DISK_REQUIREMENTS);
    workbench = Workbench.open();
    disk = await LoopDisk.make(workbench, 'disk', { size: '64M' });
    path = `${disk.mountPoint}/file`;
  });

  after(() => workbench?.close());

  it('fills up to what is to be left, and has room again', async () => {
    await disk.fill(100_000);
    expect(disk.freeBytes).to.be.within(90_000, 100_000);
    disk.makeRoom();
    await disk.fill(0);
    expect(() => appendFileSync(path, Buffer.alloc(100_000))).to.throw('ENOSPC');
    disk.makeRoom();
    appendFileSync(path, Buffer.alloc(100_000));
  });

  it('turns read-only under those who write, until it is mounted again', async () => {
    await disk.turnReadOnly();
    expect(() => writeFileSync(path, 'x')).to.throw('EROFS');
    await disk.mountAgain();
    writeFileSync(path, 'x');
  });

  it('is mounted afresh although another mount namespace has copied the mount', async () => {
    const bystander = spawn('unshare', ['--mount', 'sh', '-c', 'echo copied && exec cat']);
    workbench.addProcess(bystander);
    await once(bystander.stdout, 'data');
    await disk.turnReadOnly();
    await disk.mountAgain();
    expect(() => writeFileSync(path, 'x')).not.to.throw();
  });
});
