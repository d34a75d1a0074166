import { Readable } from 'node:stream';
import { expect } from 'chai';
import { spy, stub } from 'sinon';
import { DiskFullError } from '../../../lib/base/errors.ts';
import { MIB } from '../../../lib/base/limits.ts';
import { ExternalSort } from '../../../lib/env/sort/external-sort.ts';
import { RunFile, type RunFileOptions } from '../../../lib/env/sort/run-file.ts';
import type { SortedRecord } from '../../../lib/env/sort/run.ts';
import { MemoryDisk } from '../../support/memory-disk.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { rejectionOf } from '../rejection.ts';

const PIECES = ['\0', 'a', 'b', 'é', '\uffff', '😀', 'session/'];

describe('an external sort', () => {
  let disk: MemoryDisk;

  beforeEach(async () => {
    disk = new MemoryDisk({ seed: 1 });
    await disk.makeDirectory('/sort');
  });

  const newSort = (runBytes?: number, options?: Partial<RunFileOptions>): ExternalSort =>
    new ExternalSort(() => RunFile.create({ disk, path: '/sort/runs', ...options }), runBytes);

  async function recordsOf(sort: ExternalSort): Promise<{ key: Buffer; value: Buffer }[]> {
    const groups: SortedRecord[][] = await Readable.from(sort.sorted()).toArray();
    return groups.flat().map(({ key, bytes, valueStart, end }) => ({
      key: Buffer.from(key, 'latin1'),
      value: bytes.subarray(valueStart, end),
    }));
  }

  for (const runBytes of [1, 500, 20_000, 10_000_000]) {
    it(`orders by the bytes of the keys, and keeps the order of equal keys, in runs of ${runBytes} bytes`, async () => {
      const random = new SeededRandom(runBytes);
      const records = Array.from({ length: 1_000 }, () => ({
        key: Buffer.from(Array.from({ length: random.below(4) }, () => random.pick(PIECES)).join('')),
        value: random.bytes(random.below(random.chance(0.01) ? 300_000 : 40)),
      }));
      await using sort = newSort(runBytes);
      for (const { key, value } of records) {
        sort.add(random.chance(0.5) ? key : key.toString('latin1'), value.subarray(0, 3), value.subarray(3));
        if (sort.isFull) await sort.spill();
      }
      const expected = records.toSorted((one, other) => one.key.compare(other.key));
      expect(await recordsOf(sort)).to.deep.equal(expected);
      expect(await recordsOf(sort)).to.deep.equal(expected);
    });
  }

  it('reads all chunks of a run into one buffer, and keeps the earlier records valid', async () => {
    const open = spy(disk, 'open');
    await using sort = newSort();
    const values = Array.from({ length: 20 }, (_, index) => Buffer.alloc(MIB / 16, index));
    for (const value of values) sort.add('key', value);
    await sort.spill();
    const readAt = spy(await open.firstCall.returnValue, 'readAt');
    const records = await recordsOf(sort);
    expect(records.map(({ value }) => value[0])).to.deep.equal(values.map((value) => value[0]));
    expect(readAt.callCount).to.be.above(1);
    expect(new Set(readAt.args.map(([, bytes]) => bytes.buffer)).size).to.equal(1);
  });

  it('gives its file no name, so that even a killed process leaves nothing behind', async () => {
    await using sort = newSort();
    sort.add('a');
    await sort.spill();
    expect(await disk.list('/sort')).to.deep.equal([]);
  });

  it('stops within a run if others fill the disk, and keeps its records', async () => {
    stub(disk, 'freeBytes')
      .resolves(10 * MIB)
      .onFirstCall()
      .resolves(20 * MIB);
    await using sort = newSort(undefined, { spareBytes: () => 10 * MIB });
    for (const key of 'cab') sort.add(key, Buffer.alloc(MIB));
    expect(await rejectionOf(sort.spill())).to.be.instanceOf(DiskFullError);
    expect((await recordsOf(sort)).map(({ key }) => String(key))).to.deep.equal(['a', 'b', 'c']);
  });
});
