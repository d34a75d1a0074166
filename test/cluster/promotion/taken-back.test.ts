import { expect } from 'chai';
import { handlerOf } from '../../support/memory-cluster.ts';
import { promotionEvents, promote, stateOf, threeNodes, untilEqual } from './three-nodes.ts';
import { executeSingle } from '../../support/execute.ts';

describe('an old primary that resumes after a withdrawn switchover', () => {
  it('does not overrule a failover that is under way', async () => {
    // An address in the configuration where nobody answers any more.
    const { cluster, a, b, c } = await threeNodes({ peers: ['http://gone'], isNewCluster: true });
    for (const each of [a, b, c]) cluster.network.partition(each.url, 'http://gone');
    await a.fill(10);
    await untilEqual(cluster, a, b, c);
    await cluster.clock.advance(3_000);
    // The handover arrives; what comes after it does not.
    cluster.network.unlisten(a.url);
    cluster.network.listen(a.url, (request) => {
      if (request.target === '/peer/handover') cluster.network.partitionOneWay(a.url, b.url);
      return handlerOf(a.node)(request);
    });
    await cluster.clock.advance(5_000);
    expect((await promote(cluster, b)).type).to.equal('refused');
    cluster.network.partition(a.url, b.url);
    cluster.network.partition(a.url, c.url);
    await cluster.clock.advance(12_000);
    expect(stateOf(a)).to.equal('handed-over');

    // b takes a moment to promise itself. Meanwhile a reaches the others, for as long as one question takes.
    let questions = 0;
    cluster.network.faultOf = ({ from, to, target }) => {
      if (from === a.url && to === b.url) questions += 1;
      if (target === '/peer/promise' && to === b.url) return { delayMs: 4_000 };
      if ((from === a.url || to === a.url) && target !== '/peer/state') return { refuse: true };
      return undefined;
    };
    const promoting = promotionEvents(c);
    await cluster.clock.untilTrue(() => c.node.report.status().promise !== null);
    cluster.network.join(a.url, b.url);
    cluster.network.join(a.url, c.url);
    const before = questions;
    await cluster.clock.untilTrue(() => questions > before);
    await cluster.clock.advance(10);
    cluster.network.partition(a.url, b.url);
    cluster.network.partition(a.url, c.url);
    expect((await cluster.clock.until(promoting)).at(-1)).to.include({ type: 'promoted', kind: 'failover' });
    await cluster.clock.until(
      executeSingle(c.node.writes, { kind: 'put', key: 'paid', value: 'yes' }, {}, { ack: 1 }),
    );
    await cluster.clock.advance(5_000);

    cluster.network.faultOf = () => undefined;
    cluster.network.heal();
    await cluster.clock.advance(60_000);
    expect([stateOf(a), stateOf(b), stateOf(c)]).to.deep.equal(['following', 'following', 'primary']);
    expect(c.get('paid')).to.equal('yes');
    await cluster.stopAll();
  });
});
