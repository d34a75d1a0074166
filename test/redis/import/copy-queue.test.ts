import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import { CopyQueue } from '../../../lib/redis/import/follow/copy-queue.ts';

describe('the queue of a live import', () => {
  it('counts a key as uncopied until it is confirmed, and takes it again if it changes meanwhile', () => {
    const queue = new CopyQueue();
    queue.add('a', 1);
    queue.add('a', 2);
    expect([...queue.take(10)]).to.deep.equal([['a', 1]]);
    queue.add('a', 3);
    expect([queue.count, queue.oldestMs]).to.deep.equal([2, 1]);
    queue.confirm();
    expect([queue.count, queue.oldestMs]).to.deep.equal([1, 3]);
  });

  it('refuses new names while it is full', () => {
    const queue = new CopyQueue();
    const long = 'x'.repeat(40 * MIB);
    expect([queue.add(`a${long}`, 1), queue.add(`b${long}`, 1)]).to.deep.equal([true, false]);
    queue.take(1);
    expect(queue.add(`b${long}`, 2)).to.equal(true);
  });
});
