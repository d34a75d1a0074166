import { expect } from 'chai';
import { promote, stateOf, threeNodesWithData, untilEqual } from './three-nodes.ts';

describe('a node that was promoted by force before it had a list of members', () => {
  it('finds the primary even if its former upstream is now a replica', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    await cluster.clock.advance(3_000);
    const d = cluster.machine('d', { follow: a.url });
    // It gets its snapshot, and no stream.
    cluster.network.faultOf = ({ from, target }) =>
      from === d.url && target.startsWith('/wal') ? { refuse: true } : undefined;
    await d.start();
    await cluster.clock.untilTrue(() => stateOf(d) === 'following');
    for (const each of [a, b, c]) cluster.network.partition(each.url, d.url);
    expect(await promote(cluster, d, { force: true, acceptLoss: 'unknown' })).to.include({
      type: 'promoted',
      kind: 'forced',
    });
    // Two more epochs, so that the others are right.
    expect(await promote(cluster, b)).to.include({ type: 'promoted' });
    await untilEqual(cluster, a, b, c);
    expect(await promote(cluster, c)).to.include({ type: 'promoted' });
    await untilEqual(cluster, a, b, c);
    cluster.network.faultOf = () => undefined;
    cluster.network.heal();
    await cluster.clock.advance(60_000);
    expect(stateOf(d)).to.equal('following');
    await untilEqual(cluster, a, b, c, d);
    await cluster.stopAll();
  });
});
