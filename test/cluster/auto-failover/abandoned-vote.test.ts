import { expect } from 'chai';
import { PeerCalls } from '../../../lib/cluster/peers/peer-calls.ts';
import { clientTransport } from '../../support/memory-cluster.ts';
import { promote } from '../promotion/three-nodes.ts';
import { ArbitratedCluster } from './arbitrated-cluster.ts';

describe('a node that has voted for a promotion which was given up', () => {
  it('follows a primary that has opened a lower epoch meanwhile', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    cluster.isolate(c);
    await cluster.clock.advance(20_000);
    const { nodeId, clusterId } = a.node.report.status();
    const calls = new PeerCalls({ transport: clientTransport(cluster), clock: cluster.clock });
    const epoch = { number: 3, id: 'cd'.repeat(16) };
    const promise = { kind: 'failover', epoch, targetNodeId: nodeId, targetUrl: a.url };
    await cluster.clock.until(calls.ask(c.url, '/peer/promise', { clusterId, promise }, 10_000));
    await promote(cluster, b);
    cluster.heal();
    cluster.network.partition(c.url, a.url);
    await cluster.clock.advance(10_000);
    expect(c.node.report.status().state).to.equal('promised');

    // The voter hears of the new primary again and again, each time before the target of its vote has answered.
    cluster.network.latencyMs = (from, to) => (from === a.url && to === c.url ? 400 : 0);
    cluster.heal();
    await cluster.until(() => c.node.report.status().state === 'following');
    await cluster.stopAll();
  });
});
