import { expect } from 'chai';
import { isShiplogError } from '../../../lib/base/errors.ts';
import type { Wal } from '../../../lib/storage/wal/wal.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { type DiskCall, type DiskFault, MemoryDisk } from '../../support/memory-disk.ts';
import { allBatches, decodeDisk, expectSameBatches } from './wal-story.ts';
import {
  DIRECTORY,
  FIRST_EPOCH,
  del,
  frame,
  makeWalDirectory,
  nextEpoch,
  openWal,
  put,
} from './wal-under-test.ts';

const NEXT_EPOCH = { number: 2, id: '2e'.repeat(16) };
const EIO: DiskFault = { kind: 'error', code: 'EIO' };

describe('a disk that fails under the log', () => {
  let disk: MemoryDisk;
  let wal: Wal;
  let calls: DiskCall[];
  /** Decides about every call; replaced by tests once the log is open. */
  let fail: (call: DiskCall) => DiskFault | undefined;

  beforeEach(async () => {
    calls = [];
    fail = () => undefined;
    disk = new MemoryDisk({ seed: 1, intercept: (call) => (calls.push(call), fail(call)) });
    await makeWalDirectory(disk);
    wal = await openWal(disk);
    await wal.append([FIRST_EPOCH]);
    await wal.append([frame([put('before', 'x')])]);
    calls.length = 0;
  });

  describe('for good', () => {
    it('poisons the log with the first failed sync: every append is refused, and no sync is tried again', async () => {
      fail = once('sync', EIO);
      const first = await rejectionOf(wal.append([frame([put('k', 'v')])]));
      expect(isShiplogError(first, 'log-poisoned')).to.be.true;
      expect(first.message).to.contain('.wal').and.contain('restarted');
      expect(first.cause).to.include({ code: 'EIO' });
      expect(wal.isPoisoned).to.be.true;
      calls.length = 0;
      for (let attempt = 0; attempt < 3; attempt += 1) {
        expect(await rejectionOf(wal.append([frame([put('k', 'v')])]))).to.include({ code: 'log-poisoned' });
      }
      await wal.close();
      expect(calls.map((call) => call.name)).to.deep.equal(['close']);
      expect(wal.durable.lsn).to.equal(2);
      expect(wal.end.lsn).to.equal(2);
    });

    it('poisons the log when no sync succeeds any more because the disk is full', async () => {
      for (const code of ['ENOSPC', 'EDQUOT']) {
        const fresh = await freshWal((call) => (call.name === 'sync' ? { kind: 'error', code } : undefined));
        expect(await rejectionOf(fresh.append([frame([put('k', 'v')])])), code).to.include({
          code: 'log-poisoned',
        });
      }
    });

    it('poisons the log when a write fails, because its effect is unknown', async () => {
      fail = once('writeAt', EIO);
      expect(await rejectionOf(wal.append([frame([put('k', 'v')])]))).to.include({ code: 'log-poisoned' });
      expect(await rejectionOf(wal.append([frame([put('k', 'v')])]))).to.include({ code: 'log-poisoned' });
    });

    it('poisons the log at whatever step of a rotation, and recovery finds all that was acknowledged', async () => {
      const steps = ['writeAt', 'sync', 'remove', 'open', 'rename', 'syncDirectory'] as const;
      for (const step of steps) {
        for (let nth = 1; nth <= 3; nth += 1) {
          const box = { armed: false, left: nth };
          const faulty = new MemoryDisk({
            seed: nth,
            intercept: (call) =>
              box.armed && call.name === step && !call.path.endsWith('reserve.spare') && (box.left -= 1) === 0
                ? EIO
                : undefined,
          });
          await makeWalDirectory(faulty);
          const log = await openWal(faulty, { segmentBytes: 300 });
          await log.append([FIRST_EPOCH]);
          while (log.segments.at(-1)!.sizeBytes < 300) await log.append([frame([put('k', 'v'.repeat(30))])]);
          const { end } = log;
          box.armed = true;
          const outcome = await log.append([frame([put('rotates', 'v')])]).catch((error: unknown) => error);
          // Each step comes at least once, but not all come three times.
          if (nth > 1 && box.left > 0) continue;
          expect(box.left, `${step} ${nth} has failed`).to.be.at.most(0);
          expect(isShiplogError(outcome, 'log-poisoned'), `${step} ${nth}: ${String(outcome)}`).to.be.true;
          expect(await rejectionOf(log.append([frame([put('k', 'v')])]))).to.include({
            code: 'log-poisoned',
          });
          for (const restarted of [faulty.kill(), faulty.crash({ survives: 'nothing' }), faulty.crash()]) {
            const expected = decodeDisk(restarted);
            const recovered = await openWal(restarted, { segmentBytes: 300 });
            expect(recovered.end.lsn, `${step} ${nth}`).to.be.within(end.lsn, end.lsn + 1);
            expectSameBatches(await allBatches(recovered), expected);
          }
        }
      }
    });
  });

  describe('because it is full', () => {
    it('keeps exactly the acknowledged groups if a write finds the disk full only in its sync', async () => {
      const outcomes = new Set<string>();
      for (let seed = 0; seed < 60; seed += 1) {
        const box = { armed: false };
        const full = new MemoryDisk({
          seed,
          intercept: (call) =>
            box.armed && call.name === 'sync'
              ? ((box.armed = false), { kind: 'error', code: 'ENOSPC' })
              : undefined,
        });
        await makeWalDirectory(full);
        const log = await openWal(full, { segmentBytes: 1 << 14 });
        await log.append([FIRST_EPOCH]);
        for (let group = 0; group <= seed % 7; group += 1) {
          await log.append([frame([put('k', 'v'.repeat(150))])]);
        }
        box.armed = true;
        const outcome = await log.append([frame([put('full', 'x'.repeat(1 + 20 * seed))])]).then(
          () => 'written',
          (error: unknown) => (error as { code: string }).code,
        );
        outcomes.add(outcome);
        expect(log.isPoisoned).to.equal(false);
        if (seed % 2 === 1) await log.append([frame([put('after', 'y')])]);
        for (const restarted of [full.kill(), full.crash({ survives: 'nothing' }), full.crash()]) {
          expect((await openWal(restarted)).end, `seed ${seed}, ${outcome}`).to.deep.equal(log.end);
        }
      }
      // Where only the zeros behind it had no room, it is written without them.
      expect([...outcomes]).to.have.members(['written', 'disk-full']);
    });

    it('cuts the file back, says so, serves reads, and goes on when there is space again', async () => {
      wal = await openWal(disk, { segmentBytes: 1 << 14 });
      for (let room = 0; room < 600; room += 23) {
        const before = recordsOf(disk);
        disk.setCapacity(usedBytes(disk) + room);
        const error = await rejectionOf(wal.append([frame([put('large', 'x'.repeat(2000))])]));
        expect(isShiplogError(error, 'disk-full'), String(error)).to.be.true;
        expect(error).to.include({ status: 507 });
        expect(recordsOf(disk), `room for ${room}`).to.deep.equal(before);
        expect(wal.isPoisoned).to.be.false;
        expect((await allBatches(wal)).at(-1)!.lastLsn).to.equal(wal.end.lsn);

        disk.setCapacity(Number.POSITIVE_INFINITY);
        const lsn = wal.end.lsn + 1;
        expect((await wal.append([frame([put('again', String(room))])]))[0]!.firstLsn).to.equal(lsn);
      }
      const decoded = decodeDisk(disk);
      expect(decoded.end.kind).to.equal('clean');
      expect(decoded.expectedLastLsn).to.equal(wal.end.lsn);
    });

    it('goes on when there is space again for the name of a segment', async () => {
      const box = { isFull: true };
      const full = new MemoryDisk({
        seed: 1,
        intercept: (call) =>
          box.isFull && call.name === 'rename' && call.path.includes('next.spare')
            ? { kind: 'error', code: 'ENOSPC' }
            : undefined,
      });
      await makeWalDirectory(full);
      const log = await openWal(full);
      expect(await rejectionOf(log.append([FIRST_EPOCH]))).to.include({ code: 'disk-full' });
      box.isFull = false;
      await log.append([FIRST_EPOCH]);
      expect((await openWal(full.crash({ survives: 'nothing' }))).end).to.deep.equal(log.end);
    });

    it('accepts the writes that still fit, and does not fill the last free space with zeros', async () => {
      wal = await openWal(disk, { segmentBytes: 1 << 14 });
      const group = [frame([put('large', 'x'.repeat(2000))])];
      const groupBytes = 40 + 48 + 8 + 'large'.length + 2000;
      for (const zerosRoom of [0, 1, 500, 1023]) {
        const copy = disk.kill();
        const log = await openWal(copy, { segmentBytes: 1 << 14 });
        copy.setCapacity(usedBytes(copy) + groupBytes + zerosRoom);
        await log.append(group);
        expect(fileBytes(copy), `room for ${zerosRoom}`).to.equal(log.segments.at(-1)!.sizeBytes);
        expect(await rejectionOf(log.append(group))).to.include({ code: 'disk-full' });
        copy.setCapacity(Number.POSITIVE_INFINITY);
        await log.append(group);
        expect((await openWal(copy.crash({ survives: 'nothing' }))).end).to.deep.equal(log.end);
      }
    });

    it('poisons the log where the file can not be cut back', async () => {
      disk.setCapacity(usedBytes(disk) + 100);
      fail = once('truncate', EIO);
      expect(await rejectionOf(wal.append([frame([put('large', 'x'.repeat(600))])]))).to.include({
        code: 'log-poisoned',
      });
      disk.setCapacity(Number.POSITIVE_INFINITY);
      expect(await rejectionOf(wal.append([frame([put('k', 'v')])]))).to.include({ code: 'log-poisoned' });
    });

    it('never tears what was durable when the power goes while it is full', async () => {
      for (let seed = 0; seed < 30; seed += 1) {
        const full = new MemoryDisk({ seed });
        await makeWalDirectory(full);
        const log = await openWal(full);
        await log.append([FIRST_EPOCH]);
        full.setCapacity(usedBytes(full) + 17 * seed);
        await log.append([frame([put('large', 'x'.repeat(600))])]).catch(() => {});
        full.setCapacity(Number.POSITIVE_INFINITY);
        await log.append([frame([put('k', 'v')])]);
        const restarted = full.crash();
        const recovered = await openWal(restarted);
        expect(recovered.end).to.deep.equal(log.end);
      }
    });

    it('never has a group after a power cut that it refused before (slow)', async () => {
      for (let seed = 0; seed < 400; seed += 1) {
        const full = new MemoryDisk({ seed });
        await makeWalDirectory(full);
        const log = await openWal(full);
        await log.append([FIRST_EPOCH]);
        full.setCapacity(usedBytes(full) + 400);
        const group = [frame([put('refused', 'x'.repeat(100))]), frame([put('large', 'x'.repeat(600))])];
        expect(await log.append(group).catch((error: unknown) => error)).to.include({ code: 'disk-full' });
        const recovered = await openWal(full.crash());
        expect(recovered.end, `seed ${seed}`).to.deep.equal(log.end);
      }
    });

    it('rotates when there is space again, with one seal', async () => {
      while (wal.segments.at(-1)!.sizeBytes < 2048) await wal.append([frame([put('k', 'v'.repeat(300))])]);
      const groupBytes = 40 + 48 + 8 + 'rotates'.length + 200;
      for (let room = 0; room < groupBytes; room += 13) {
        disk.setCapacity(usedBytes(disk) + room);
        const outcome = await wal
          .append([frame([put('rotates', 'v'.repeat(200))])])
          .catch((error: unknown) => error);
        expect(isShiplogError(outcome, 'disk-full'), `room ${room}: ${String(outcome)}`).to.be.true;
      }
      disk.setCapacity(Number.POSITIVE_INFINITY);
      await wal.append([frame([put('rotates', 'v')])]);
      const decoded = decodeDisk(disk);
      expect(decoded.end, decoded.end.reason).to.include({ kind: 'clean' });
      expect(decoded.marks.filter((mark) => mark.kind === 'seal')).to.have.length(1);
      expect(decoded.expectedLastLsn).to.equal(wal.end.lsn);
      expect(disk.openFiles).to.have.length(1);
    });

    describe('while the last segment is full', () => {
      const segmentBytes = 1 << 14;

      beforeEach(async () => {
        await wal.close();
        wal = await openWal(disk, { segmentBytes });
        await wal.append([frame([put('large', 'x'.repeat(segmentBytes))])]);
      });

      /** Leaves `roomBytes` free. Another program then takes every byte that the log gives back. */
      function fillDisk(roomBytes: number): void {
        let capacityBytes = disk.usedBytes + roomBytes;
        let usedBefore = disk.usedBytes;
        fail = () => {
          capacityBytes -= Math.max(0, usedBefore - disk.usedBytes);
          usedBefore = disk.usedBytes;
          disk.setCapacity(capacityBytes);
          return undefined;
        };
      }

      // The free space ranges from nothing, over a bare segment header, to a header with preallocated zeros.
      for (const roomBytes of [0, 100, 170, 400, 2000]) {
        it(`takes deletes with ${roomBytes} bytes free, and keeps them through a crash`, async () => {
          fillDisk(roomBytes);
          for (let index = 0; index < 5; index += 1) await wal.append([frame([del(`key${index}`)])]);
          expectSameBatches(await allBatches(wal), decodeDisk(disk));
          expect(disk.contents(DIRECTORY).has('next.spare')).to.be.false;
          expect(disk.openFiles).to.have.length(1);
          for (const restarted of [disk.kill(), disk.crash({ survives: 'nothing' }), disk.crash()]) {
            expect((await openWal(restarted)).end).to.deep.equal(wal.end);
          }
        });
      }

      it('starts the next segment as soon as there is space', async () => {
        disk.setCapacity(disk.usedBytes);
        await wal.append([frame([del('large')])]);
        expect(wal.segments).to.have.length(1);
        disk.setCapacity(Number.POSITIVE_INFINITY);
        await wal.append([frame([put('k', 'v')])]);
        expect(wal.segments).to.have.length(2);
        expect(decodeDisk(disk).end.kind).to.equal('clean');
        expectSameBatches(await allBatches(wal), decodeDisk(disk));
      });

      it('appends nothing after the seal if the next segment can not be named', async () => {
        fail = once('rename', { kind: 'error', code: 'ENOSPC' });
        expect(await rejectionOf(wal.append([frame([del('large')])]))).to.include({ code: 'disk-full' });
        await wal.append([frame([del('large')])]);
        expect(decodeDisk(disk).marks.filter((mark) => mark.kind === 'seal')).to.have.length(1);
        expect((await openWal(disk.crash({ survives: 'nothing' }))).end).to.deep.equal(wal.end);
      });

      it('appends nothing to a damaged segment', async () => {
        wal.noteDamage(wal.segments.at(-1)!, new Error('a bit has flipped'));
        fillDisk(0);
        expect(await rejectionOf(wal.append([frame([del('large')])]))).to.include({ code: 'disk-full' });
      });
    });

    it('still takes a control record, from the space that is held back for it', async () => {
      disk.setCapacity(usedBytes(disk));
      expect(await rejectionOf(wal.append([frame([put('k', 'v')])]))).to.include({ code: 'disk-full' });
      await wal.append([nextEpoch(wal, NEXT_EPOCH)]);
      expect(wal.history.current?.number).to.equal(2);
      expect(decodeDisk(disk).end.kind).to.equal('clean');
    });

    it('still takes a control record that needs another segment', async () => {
      while (wal.segments.at(-1)!.sizeBytes < 2048) await wal.append([frame([put('k', 'v'.repeat(300))])]);
      for (const room of [0, 40, 100, 170]) {
        const copy = disk.kill();
        const log = await openWal(copy);
        copy.setCapacity(usedBytes(copy) + room);
        await log.append([nextEpoch(log, NEXT_EPOCH)]);
        expect(log.history.current?.number, `room ${room}`).to.equal(2);
        expect(log.segments).to.have.length(2);
        expect(decodeDisk(copy).end.kind).to.equal('clean');
      }
    });

    it('gives up a reserve that does not fit, and leaves the space to the log', async () => {
      const copy = disk.kill();
      copy.place(`${DIRECTORY}/reserve.spare`, undefined);
      copy.setCapacity(usedBytes(copy) + 2000);
      const log = await openWal(copy);
      await log.append([frame([put('k', 'v'.repeat(500))])]);
      await log.append([nextEpoch(log, NEXT_EPOCH)]);
      expect(copy.contents(DIRECTORY).get('reserve.spare')?.length ?? 0).to.equal(0);
      expect(copy.openFiles).to.have.length(1);
    });

    it('restores the reserve once there is free space', async () => {
      disk.setCapacity(usedBytes(disk));
      await wal.append([nextEpoch(wal, NEXT_EPOCH)]);
      expect(disk.contents(DIRECTORY).has('reserve.spare')).to.be.false;
      disk.setCapacity(Number.POSITIVE_INFINITY);
      while (wal.segments.length < 2) await wal.append([frame([put('k', 'v'.repeat(500))], NEXT_EPOCH)]);
      expect(disk.contents(DIRECTORY).get('reserve.spare')!.length).to.be.above(1000);
    });

    it('lets the log stop, without the clean-stop mark', async () => {
      disk.setCapacity(usedBytes(disk));
      await wal.close();
      expect(disk.openFiles).to.deep.equal([]);
      expect(decodeDisk(disk).end.kind).to.equal('clean');
      expect((await openWal(disk)).end).to.deep.equal(wal.end);
    });
  });

  describe('with short writes', () => {
    it('writes the rest, however little is taken at a time', async () => {
      fail = (call) => (call.name === 'writeAt' ? { kind: 'short', bytes: 1 + (call.index % 7) } : undefined);
      for (let group = 0; group < 20; group += 1) await wal.append([frame([put('k', 'v'.repeat(200))])]);
      expect(wal.segments.length).to.be.above(1);
      const decoded = decodeDisk(disk);
      expect(decoded.end.kind).to.equal('clean');
      expectSameBatches(await allBatches(wal), decoded);
      // Every byte went before the sync that covers it.
      expect((await openWal(disk.crash({ survives: 'nothing' }))).end).to.deep.equal(wal.end);
    });
  });

  async function freshWal(failing: (call: DiskCall) => DiskFault | undefined): Promise<Wal> {
    const box = { armed: false };
    const fresh = new MemoryDisk({ seed: 1, intercept: (call) => (box.armed ? failing(call) : undefined) });
    await makeWalDirectory(fresh);
    const log = await openWal(fresh);
    await log.append([FIRST_EPOCH]);
    box.armed = true;
    return log;
  }
});

function once(name: DiskCall['name'], fault: DiskFault): (call: DiskCall) => DiskFault | undefined {
  let isDone = false;
  return (call) => {
    if (isDone || call.name !== name) return undefined;
    isDone = true;
    return fault;
  };
}

function usedBytes(disk: MemoryDisk): number {
  return [...disk.contents(DIRECTORY).values()].reduce((sum, content) => sum + content.length, 0);
}

/** Of the last segment. */
function fileBytes(disk: MemoryDisk): number {
  return [...disk.contents(DIRECTORY)].findLast(([name]) => name.endsWith('.wal'))![1].length;
}

/** Without what was written ahead of the log. */
function recordsOf(disk: MemoryDisk): string[] {
  const { end } = decodeDisk(disk);
  return [...disk.contents(DIRECTORY)]
    .filter(([name]) => name.endsWith('.wal'))
    .map(
      ([name, content]) =>
        `${name} ${content.subarray(0, name === end.file ? end.offset : content.length).toString('hex')}`,
    );
}
