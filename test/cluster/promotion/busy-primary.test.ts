import { expect } from 'chai';
import { ArbitratedCluster } from '../auto-failover/arbitrated-cluster.ts';
import { promote } from './three-nodes.ts';

describe('a switchover from a busy primary that keeps streaming', () => {
  it('succeeds although the first request for its state times out', async () => {
    const { cluster, b } = await ArbitratedCluster.of(2);
    const stallEndMs = cluster.clock.monotonicMs() + 1_000;
    cluster.network.faultOf = ({ target }) =>
      target === '/peer/state'
        ? { delayMs: cluster.clock.monotonicMs() < stallEndMs ? 2_000 : 200 }
        : undefined;
    const end = await promote(cluster, b);
    expect(end, JSON.stringify(end)).to.include({ type: 'promoted', kind: 'switchover' });
  });

  it('is refused if all requests for its state time out', async () => {
    const { cluster, b } = await ArbitratedCluster.of(2);
    cluster.network.faultOf = ({ target }) => (target === '/peer/state' ? { delayMs: 2_000 } : undefined);
    expect(await promote(cluster, b)).to.include({
      type: 'refused',
      message: 'a (http://a) is the primary of epoch 1',
    });
    await cluster.expectPrimariesToStay('a');
  });
});
