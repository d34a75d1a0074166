import { expect } from 'chai';
import { withoutRoutes } from '../../support/without-routes.ts';
import { promote, stateOf, untilEqual, withIsolatedPrimary } from './three-nodes.ts';

describe('a former primary that fetches a snapshot while the primary changes', () => {
  it('shows nothing of what it has set aside after a restart', async () => {
    const { cluster, a, b, c } = await withIsolatedPrimary();
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    await cluster.clock.until(b.put('after', 'y'));
    await untilEqual(cluster, b, c);
    withoutRoutes(cluster, b, '/peer/rows');
    withoutRoutes(cluster, c, '/peer/rows');
    // The snapshot takes its time.
    cluster.network.faultOf = ({ from, target }) =>
      from === a.url && target.startsWith('/snapshot')
        ? { responseBody: { stallAfterBytes: 10 } }
        : undefined;
    cluster.network.heal();
    await cluster.clock.untilTrue(() => stateOf(a) === 'bootstrapping');
    await cluster.clock.advance(2_000);
    expect(await promote(cluster, c)).to.include({ type: 'promoted', kind: 'switchover' });
    await cluster.clock.advance(5_000);
    expect(stateOf(a)).to.equal('bootstrapping');
    await a.stop();
    // It comes back first, or can't reach the others.
    cluster.network.partition(a.url, b.url);
    cluster.network.partition(a.url, c.url);
    await a.start();
    await cluster.clock.advance(60_000);
    expect(a.node.report.health().ok).to.equal(false);
    expect(() => a.get('alone')).to.throw();
    cluster.network.faultOf = () => undefined;
    cluster.network.heal();
    await untilEqual(cluster, a, b, c);
    await cluster.stopAll();
  });
});
