import { expect } from 'chai';
import { forwardBy } from '../../support/forward.ts';
import { ArbitratedCluster } from '../auto-failover/arbitrated-cluster.ts';

const WRITE = { method: 'POST', target: '/set/k', headers: {}, body: Buffer.from('v') };

describe('a write that a replica forwards to a dead primary', () => {
  it('waits through the whole takeover, and is then executed by the successor', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    a.kill();
    expect(await cluster.clock.until(forwardBy(b.node, a.url, WRITE))).to.equal('local');
  });
});
