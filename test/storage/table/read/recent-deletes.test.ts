import { expect } from 'chai';
import * as fc from 'fast-check';
import { RecentDeletes } from '../../../../lib/storage/table/read/recent-deletes.ts';

/** Multiples of this number share a set. */
const STRIDE = 2 ** 20;

describe('the table of recent deletes', () => {
  it('knows nothing of the log before its start, or of a stretch that it has skipped', () => {
    const deletes = new RecentDeletes(40);
    deletes.add(1, 41);
    expect([deletes.lastLsnOf(1), deletes.lastLsnOf(2)]).to.deep.equal([41, 40]);
    deletes.skipThrough(50);
    expect([deletes.lastLsnOf(1), deletes.lastLsnOf(2)]).to.deep.equal([50, 50]);
  });

  it('is not displaced by one key that is deleted again and again', () => {
    const deletes = new RecentDeletes(0);
    for (let lsn = 1; lsn <= 100; lsn += 1) deletes.add(STRIDE, lsn);
    expect([deletes.lastLsnOf(STRIDE), deletes.lastLsnOf(2 * STRIDE)]).to.deep.equal([100, 0]);
  });

  it('never reports an LSN before the last delete of a key', () => {
    const hashes = fc.array(fc.nat(20), { minLength: 30, maxLength: 200 });
    const check = (numbers: readonly number[]): void => {
      const deletes = new RecentDeletes(0);
      for (const [index, number] of numbers.entries()) deletes.add(number * STRIDE, index + 1);
      for (const number of numbers) {
        expect(deletes.lastLsnOf(number * STRIDE)).to.be.at.least(numbers.lastIndexOf(number) + 1);
      }
    };
    fc.assert(fc.property(hashes, check));
  });
});
