import { expect } from 'chai';
import { promote, threeNodesWithData, untilEqual } from './three-nodes.ts';

describe('a node that was forgotten', () => {
  it('stays removed if the primary changes right afterwards', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    await cluster.clock.advance(3_200);
    await c.stop();
    await cluster.clock.until(a.node.admin.forget('c'));
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    await untilEqual(cluster, a, b);
    await cluster.clock.advance(5_000);
    expect([a, b].map(({ node }) => node.report.status().members.map(({ name }) => name))).to.deep.equal([
      ['a', 'b'],
      ['a', 'b'],
    ]);
    await cluster.stopAll();
  });

  it('stays removed if it is configured to follow a replica right afterwards', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    await cluster.clock.advance(3_200);
    await b.stop();
    await cluster.clock.until(a.node.admin.forget('b'));
    await b.start({ follow: c.url });
    await cluster.clock.advance(20_000);
    expect(b.node.report.status().upstream?.url).to.equal(c.url);
    expect(a.node.report.status().members.map(({ name }) => name)).to.deep.equal(['a', 'c']);
    await cluster.stopAll();
  });
});
