import { expect } from 'chai';
import { ArbitratedCluster } from '../auto-failover/arbitrated-cluster.ts';

describe('an idle pair', () => {
  it('has its timers fire at no more than 12 moments a second', async () => {
    const { cluster, a } = await ArbitratedCluster.of(2);
    const { clock } = cluster;
    await cluster.expectWritten(a, 'key');
    const momentsMs = new Set<number>();
    const setTimer = clock.setTimer.bind(clock);
    clock.setTimer = (delayMs, callback) =>
      setTimer(delayMs, () => {
        momentsMs.add(clock.monotonicMs());
        callback();
      });
    await clock.advance(5_000);
    momentsMs.clear();
    await clock.advance(6_000);
    expect(momentsMs.size / 6).to.be.at.most(12);
  });
});
