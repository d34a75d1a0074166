import { expect } from 'chai';
import { MemoryCluster } from '../../support/memory-cluster.ts';
import { promote, promotionEvents, threeNodesWithData, untilEqual, untilMembers } from './three-nodes.ts';

describe('a replica that lost its data, and came back', () => {
  it('takes over from the only other node without asking its own former id', async () => {
    const { cluster, primary: a, replica: b } = await MemoryCluster.pair();
    await a.fill(10);
    await untilMembers(cluster, 2, a, b);
    await untilEqual(cluster, a, b);
    await b.stop();
    b.mount(undefined);
    await b.start();
    await untilMembers(cluster, 3, a, b);
    await a.fill(10, 'more');
    await untilEqual(cluster, a, b);
    await cluster.clock.advance(3_000);
    const formerPrimaryId = a.node.nodeId;
    a.crash();
    await cluster.clock.advance(5_000);
    const events = await cluster.clock.until(promotionEvents(b));
    expect(events[0]).to.have.nested.property('plan.warnings[0]').that.contains('lost its data once');
    expect(events.at(-1)).to.include({ type: 'promoted', kind: 'failover' });
    expect(b.get('more9')).to.be.a('string');
    // Its own name means what it was.
    await cluster.clock.until(b.node.admin.forget(b.name));
    expect(b.node.report.status().members.map(({ nodeId }) => nodeId)).to.have.members([
      formerPrimaryId,
      b.node.nodeId,
    ]);
    await cluster.stopAll();
  });

  it('is named by its former id if another replica is promoted before it has caught up', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    await cluster.clock.advance(3_000);
    await b.stop();
    a.crash();
    b.mount(undefined);
    await b.start();
    await cluster.clock.advance(15_000);
    const outcome = await promote(cluster, c);
    expect(outcome)
      .to.include({ type: 'refused' })
      .with.property('message')
      .that.contains(`what b (${b.url}) was before it lost its data can't be asked`);
    await cluster.stopAll();
  });
});
