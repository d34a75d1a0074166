import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { DirectoryObjectStore } from '../../../lib/archive/stores/directory-object-store.ts';
import { isDiskFull } from '../../../lib/base/errors.ts';
import { MIB } from '../../../lib/base/limits.ts';
import { createRealEnvironment } from '../../../lib/env/real-environment.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { MemoryDisk } from '../../support/memory-disk.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { NO_ABORT, namesIn, objectStoreSuite } from './object-store-suite.ts';

const BODY = Buffer.alloc(2_000, 'body');

describe('an archive in a directory', () => {
  describe('of the real disk', () => {
    let directory: string;
    const open = () => new DirectoryObjectStore(createRealEnvironment(), join(directory, 'new/archive'));

    beforeEach(async () => {
      directory = await mkdtemp(join(tmpdir(), 'shiplog-archive-'));
    });
    afterEach(() => rm(directory, { recursive: true, force: true }));

    objectStoreSuite(open);

    it('removes the folders that a delete leaves empty, and no other', async () => {
      const store = open();
      for (const name of ['a/b/c/d', 'a/e']) await store.put(name, BODY, NO_ABORT);
      await store.delete('a/b/c/d', NO_ABORT);
      expect(await readdir(join(directory, 'new/archive/a'))).to.deep.equal(['e']);
    });
  });

  describe('of a disk with faults', () => {
    let clock: FakeClock;
    const storeOn = (disk: MemoryDisk) =>
      new DirectoryObjectStore({ clock, disk, random: new SeededRandom(disk.callCount) }, '/backup/shop');

    beforeEach(() => {
      clock = new FakeClock();
    });

    it('keeps a finished put and a finished delete through a power cut', async () => {
      const disk = new MemoryDisk({ seed: 1, shortWrites: 0.5 });
      const store = storeOn(disk);
      for (const name of ['a/b/kept', 'c/gone', 'c/kept']) await store.put(name, BODY, NO_ABORT);
      await store.delete('c/gone', NO_ABORT);
      const after = storeOn(disk.crash({ survives: 'nothing' }));
      expect(await namesIn(after)).to.deep.equal(['a/b/kept', 'c/kept']);
      expect(await after.get('a/b/kept', NO_ABORT)).to.deep.equal(BODY);
    });

    it('shows an object whole or not at all, wherever the power fails during its put', async () => {
      const sizesSeen = new Set<number>();
      for (let haltAt = 1, isDone = false; !isDone; haltAt += 1) {
        const disk = new MemoryDisk({
          seed: haltAt,
          intercept: ({ index }) => (index === haltAt ? { kind: 'halt', effect: true } : undefined),
        });
        const putting = storeOn(disk).put('a/b', BODY, NO_ABORT);
        isDone = await Promise.race([putting.then(() => true), disk.halted.then(() => false)]);
        for (let seed = 0; seed < 10; seed += 1) {
          const after = storeOn(disk.crash({ seed }));
          const body = await after.get('a/b', NO_ABORT);
          expect(body).to.deep.equal(body === null ? null : BODY);
          expect(await namesIn(after)).to.deep.equal(body === null ? [] : ['a/b']);
          sizesSeen.add(body?.length ?? 0);
        }
      }
      expect([...sizesSeen]).to.have.members([0, BODY.length]);
    });

    it('removes what a crash has left of a put, but not the put of another process', async () => {
      const disk = new MemoryDisk({ seed: 1 });
      const recent = `${clock.wallMs() - 60_000}-recent`;
      disk.place(`/backup/shop/.incoming/${clock.wallMs() - 7_200_000}-old`, BODY);
      disk.place(`/backup/shop/.incoming/${recent}`, BODY);
      await storeOn(disk).put('a', BODY, NO_ABORT);
      expect([...disk.contents('/backup/shop/.incoming').keys()]).to.deep.equal([recent]);
    });

    it('does not list files that Shiplog would never store', async () => {
      const disk = new MemoryDisk({ seed: 1 });
      for (const name of ['lost+found/1', 'a/.nfs0001', 'a/b (copy)', 'a/b']) {
        disk.place(`/backup/shop/${name}`, BODY);
      }
      expect(await namesIn(storeOn(disk))).to.deep.equal(['a/b']);
    });

    it('refuses a name that leads out of the directory', async () => {
      const store = storeOn(new MemoryDisk({ seed: 1 }));
      for (const name of ['../a', 'a/../../b', '/a', '']) {
        expect((await rejectionOf(store.delete(name, NO_ABORT))).message).to.include('not the name of an');
      }
    });

    it('leaves room on its disk for a node', async () => {
      const store = storeOn(new MemoryDisk({ seed: 1, capacityBytes: 256 * MIB + 3_000 }));
      await store.put('a', BODY, NO_ABORT);
      const { message } = await rejectionOf(store.put('b', BODY, NO_ABORT));
      expect(message).to.match(/^can not store b in file:\/\/\/backup\/shop: .* last 256 MiB unused/);
      expect(await namesIn(store)).to.deep.equal(['a']);
    });

    it("leaves nothing of a failed put, and does not pass its full disk off as the node's", async () => {
      const disk = new MemoryDisk({
        seed: 1,
        intercept: ({ name }) => (name === 'sync' ? { kind: 'error', code: 'ENOSPC' } : undefined),
      });
      const error = await rejectionOf(storeOn(disk).put('a', BODY, NO_ABORT));
      expect(error.message).to.include('can not store a in file:///backup/shop: ENOSPC');
      expect(isDiskFull(error)).to.equal(false);
      expect(disk.usedBytes).to.equal(0);
    });

    it('makes one call to a disk that hangs, lets its callers go, and works again afterwards', async () => {
      const recovered = Promise.withResolvers<void>();
      const disk = new MemoryDisk({ seed: 1, delay: () => recovered.promise });
      const store = storeOn(disk);
      const controller = new AbortController();
      const aborted = rejectionOf(store.get('a', controller.signal));
      const waiting = [rejectionOf(store.put('b', BODY, NO_ABORT)), rejectionOf(store.list('', NO_ABORT))];
      await clock.advance(1_000);
      controller.abort(new Error('given up'));
      expect((await aborted).message).to.equal('given up');
      for (const { message } of await clock.until(Promise.all(waiting))) {
        expect(message).to.include('file:///backup/shop: its disk has not answered within 120 s');
      }
      expect(disk.callCount).to.equal(1);

      recovered.resolve();
      await store.put('c', BODY, NO_ABORT);
      expect(await namesIn(store)).to.deep.equal(['c']);
    });
  });
});
