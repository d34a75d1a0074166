import { expect } from 'chai';
import { ArbitratedCluster, obstaclesOf, reasonsOf } from './arbitrated-cluster.ts';

describe('a replica that streams, but sends no reports,', () => {
  function loseReports(cluster: ArbitratedCluster): void {
    cluster.network.faultOf = ({ target }) => (target === '/peer/state' ? { refuse: true } : undefined);
  }

  it('is not said to have another arbiter if its reports are only late', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    loseReports(cluster);
    await cluster.clock.advance(10_000);
    expect(obstaclesOf(a)).to.deep.equal(['no-successor']);
    expect(reasonsOf(a)).to.include('b has not reported lately');

    cluster.network.faultOf = () => undefined;
    await cluster.untilHealed(a, b);
  });

  it('is not said to have another arbiter before its first report', async () => {
    const cluster = new ArbitratedCluster();
    const a = cluster.member('a');
    await a.start();
    await cluster.until(() => cluster.arbiter.stored !== null);
    loseReports(cluster);
    await cluster.member('b', { follow: a.url }).start();
    await cluster.clock.advance(10_000);
    expect(obstaclesOf(a)).to.deep.equal(['no-successor']);
    expect(reasonsOf(a)).to.include('b has not reported lately');
  });

  it('is found to have no arbiter if it joins without one', async () => {
    const cluster = new ArbitratedCluster();
    const a = cluster.member('a');
    await a.start();
    await cluster.machine('b', { follow: a.url }).start();
    await cluster.clock.advance(3_000);
    expect(obstaclesOf(a)).to.include('arbiter-differs');
  });

  it('is found to have no arbiter if it restarts without one', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    loseReports(cluster);
    await b.stop();
    b.usesArbiter = false;
    await b.start();
    await cluster.clock.advance(3_000);
    cluster.network.faultOf = () => undefined;
    await cluster.clock.advance(5_000);
    expect(obstaclesOf(a)).to.deep.equal(['arbiter-differs']);
  });
});
