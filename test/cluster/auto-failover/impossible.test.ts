/** Failures that other systems with automatic failover have had. */
import { expect } from 'chai';
import { stateOf } from '../promotion/three-nodes.ts';
import { ArbitratedCluster, writing } from './arbitrated-cluster.ts';

describe('automatic failover never', () => {
  it('promotes a stale replica because the nodes came back in another order', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    b.kill();
    await cluster.expectWritten(a, 'not on b');
    a.losePower();
    c.losePower();
    await b.start();
    await cluster.expectPrimariesToStay();
    await c.start();
    await a.start();
    await cluster.untilHealed(a, b, c);
    expect(b.get('not on b')).to.equal('not on b');
  });

  it('lists a replica as a holder before it streams', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    await b.stop();
    await cluster.expectWritten(a, 'not on b');
    cluster.network.faultOf = ({ target }) => (target.startsWith('/wal') ? { refuse: true } : undefined);
    await b.start();
    await cluster.clock.advance(5_000);
    expect(cluster.isHolder(b)).to.equal(false);
    a.kill();
    await cluster.expectPrimariesToStay();
  });

  it('lets a restarted primary serve before it has asked the arbiter', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    a.kill();
    await cluster.untilWritesAreBack(b);
    cluster.isolate(a);
    await a.start();
    expect(a.node.step.doubt).to.equal('alone');
    expect(await cluster.write(a, 'key', 'local')).to.equal('not-primary');
    cluster.arbiter.faults.clear();
    await cluster.until(() => stateOf(a) === 'fenced');
  });

  it('has two winners because one of them refreshed the version', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    cluster.network.partition(b.url, c.url);
    a.kill();
    await cluster.clock.advance(10_000);
    expect(cluster.primaries).to.have.length(1);
    const epochIds = cluster.arbiter.history.map(
      (text) => (JSON.parse(text) as { epoch: { id: string } }).epoch.id,
    );
    expect(new Set(epochIds).size).to.equal(2);
  });

  it('demotes the primary because only the arbiter has failed', async () => {
    const { cluster, a } = await ArbitratedCluster.of(2);
    for (const fault of ['refusing', 'silent'] as const) {
      cluster.arbiter.fault = fault;
      await cluster.expectPrimariesToStay('a');
      await cluster.expectWritten(a, fault);
    }
  });

  it('starts a race of all nodes when the arbiter returns', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    const { stored } = cluster.arbiter;
    cluster.arbiter.fault = 'silent';
    await cluster.clock.advance(10_000);
    // The replicas reach the arbiter long before the primary does.
    cluster.arbiter.fault = undefined;
    cluster.arbiter.faults.set('a', 'silent');
    await cluster.expectPrimariesToStay('a');
    cluster.heal();
    await cluster.untilHealed(a, b, c);
    expect(cluster.arbiter.stored).to.equal(stored);
  });

  it('stays with a primary whose disk hangs', async () => {
    let isHung = false;
    const delay = (): Promise<void> => (isHung ? new Promise(() => {}) : Promise.resolve());
    const { cluster, a, b } = await ArbitratedCluster.of(2, { delay });
    isHung = true;
    void writing(a, 'hung');
    expect(await cluster.untilWritesAreBack(b)).to.be.within(3_800, 5_000);
  });

  it('lets a primary that is reborn on an empty volume wipe its replica', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    await cluster.expectWritten(a, 'before');
    a.kill();
    a.mount(undefined);
    await a.start();
    await cluster.untilWritesAreBack(a, b);
    expect(cluster.primaries).to.deep.equal(['b']);
    await cluster.untilHealed(a, b);
    expect([a.get('before'), b.get('before')]).to.deep.equal(['before', 'before']);
    await cluster.expectWritten(b, 'key', 'all');
  });
});
