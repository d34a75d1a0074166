import { expect } from 'chai';
import { AckBoundFile } from '../../../lib/storage/wal/ack-bound-file.ts';
import { MemoryDisk } from '../../support/memory-disk.ts';

const BOUND = { epochId: 'e'.repeat(32), sinceLsn: 5, acknowledgedLsn: 5 };

describe('AckBoundFile', () => {
  let disk: MemoryDisk;
  const open = (): Promise<AckBoundFile> =>
    AckBoundFile.open({ disk, directory: '/wal', onFailed: (error) => expect.fail(String(error)) });

  beforeEach(async () => {
    disk = new MemoryDisk({ seed: 1 });
    await disk.makeDirectory('/wal');
    await disk.syncDirectory('/');
    const file = await open();
    file.set(BOUND);
    await file.close();
  });

  it('withdraws the old bound for another promise, but not for a renewal', async () => {
    const file = await open();
    file.set({ ...BOUND, acknowledgedLsn: 9 });
    expect(file.withdrawal).to.equal(undefined);
    file.set({ ...BOUND, sinceLsn: 12, acknowledgedLsn: 12 });
    expect(file.withdrawal).to.be.a('promise');
    await file.close();
    expect((await open()).current).to.include({ sinceLsn: 12 });
  });

  it('withdraws a bound durably on a full disk, and skips the next bound', async () => {
    const file = await open();
    disk.setCapacity(0);
    file.set({ ...BOUND, sinceLsn: 12 });
    await file.close();
    disk = disk.crash({ survives: 'nothing' });
    expect((await open()).current).to.equal(undefined);
  });

  it('takes a damaged file for no bound', async () => {
    const file = await disk.open('/wal/ack-bound.json', { mode: 'write' });
    await file.writeAt(20, [Buffer.from('?')]);
    await file.close();
    expect((await open()).current).to.equal(undefined);
  });
});
