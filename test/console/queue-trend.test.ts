import { expect } from 'chai';
import { type Trend, trendOf } from '../../lib/console/queue-trend.ts';

describe('the trend of a queue', () => {
  const trend = (...lengths: readonly number[]): Trend | undefined =>
    trendOf(lengths.map((length, index) => ({ timeMs: 2_000 * index, length })));

  it('is unknown at first', () => {
    expect(trend(1, 20, 300)).to.equal(undefined);
  });

  it('gives the change per minute', () => {
    expect(trend(0, 10, 20, 30)).to.deep.equal({ direction: 'growing', changePerMinute: 300 });
    expect(trend(50, 52, 40, 44)).to.deep.equal({ direction: 'shrinking', changePerMinute: -60 });
  });

  it('is steady while the workers keep emptying the queue', () => {
    expect(trend(0, 7, 0, 3, 9, 1, 0, 12, 30)?.direction).to.equal('steady');
  });

  it('forgets what is older than a minute', () => {
    expect(trend(...Array<number>(20).fill(0), ...Array<number>(31).fill(900))?.direction).to.equal('steady');
  });
});
