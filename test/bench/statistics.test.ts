import { expect } from 'chai';
import { median, percentile } from './statistics.ts';

describe('the statistics of the bench', () => {
  it('takes medians and percentiles by rank', () => {
    expect(median([3, 1, 2])).to.equal(2);
    expect(median([4, 1, 2, 3])).to.equal(2.5);
    expect(percentile([5, 1, 4, 2, 3], 50)).to.equal(3);
    expect(percentile([5, 1, 4, 2, 3], 99)).to.equal(5);
    expect(percentile([7], 50)).to.equal(7);
    expect(() => percentile([], 50)).to.throw('no values');
  });
});
