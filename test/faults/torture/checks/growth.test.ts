import { expect } from 'chai';

import { grownBy, leftOpen } from './growth.ts';

const series = (valueAt: (second: number) => number) =>
  Array.from({ length: 41 }, (_, second) => ({ atMs: second * 1_000, value: valueAt(second) }));

describe('growth', () => {
  it('is the whole way up a line', () => {
    expect(grownBy(series((second) => 100 + 3 * second))).to.be.closeTo(120, 1e-6);
  });

  it('is nothing where a saw goes up and down', () => {
    expect(Math.abs(grownBy(series((second) => 100 + 10 * (second % 4))))).to.be.below(2);
  });

  it('is still seen under the teeth of a saw, and not made up by a few high samples', () => {
    expect(grownBy(series((second) => second + 10 * (second % 4)))).to.be.closeTo(40, 4);
    expect(grownBy(series((second) => (second > 36 ? 1_000 : 5)))).to.equal(0);
  });

  it('is found in the samples of hours', () => {
    const hours = Array.from({ length: 50_000 }, (_, sample) => ({
      atMs: sample * 250,
      value: sample + 10 * (sample % 4),
    }));
    expect(grownBy(hours)).to.be.closeTo(50_000, 50);
  });

  it('can not be told from one sample', () => {
    expect(() => grownBy([{ atMs: 0, value: 1 }])).to.throw('too few');
  });
});

describe('what is left open', () => {
  it('is what every one of the last rounds has more than the first', () => {
    expect(leftOpen([49, 50, 51, 52, 53, 54, 55, 56])).to.equal(3);
    expect(leftOpen([49, 49, 52, 52, 52, 52, 52])).to.equal(3);
  });

  it('is nothing that was open for a while, also at the very end', () => {
    expect(leftOpen([49, 49, 49, 54, 49, 54, 54])).to.equal(0);
  });
});
