import { expect } from 'chai';
import { handlerOf } from '../../support/memory-cluster.ts';
import { promote, threeNodesWithData, untilEqual } from './three-nodes.ts';

describe('a promotion after the primary has died', () => {
  it('asks a replica that has another address since then', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    await cluster.clock.advance(3_000);
    await b.stop();
    await a.fill(10, 'more');
    await untilEqual(cluster, a, c);
    await cluster.clock.advance(3_000);
    a.crash();
    await b.start({ advertiseUrl: 'http://moved-b' });
    cluster.network.listen('http://moved-b', handlerOf(b.node));
    cluster.network.unlisten(b.url);
    await cluster.clock.advance(30_000);
    // Whoever has more has to be promoted, and to ask the other one.
    expect(await promote(cluster, b)).to.include({ type: 'refused', betterUrl: c.url });
    expect(await promote(cluster, c)).to.include({ type: 'promoted', kind: 'failover' });
    await untilEqual(cluster, b, c);
    await cluster.stopAll();
  });
});
