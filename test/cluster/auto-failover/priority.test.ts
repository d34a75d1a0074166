import { expect } from 'chai';
import { promote } from '../promotion/three-nodes.ts';
import { ArbitratedCluster, reasonsOf, writing } from './arbitrated-cluster.ts';

async function clusterOf(priorities: Readonly<Record<string, number>>) {
  const cluster = new ArbitratedCluster();
  const a = cluster.member('a');
  const replicas = Object.entries(priorities).map(([name, failoverPriority]) =>
    cluster.member(name, { follow: a.url, failoverPriority }),
  );
  for (const machine of [a, ...replicas]) await machine.start();
  await cluster.clock.advance(5_000);
  return { cluster, a, b: replicas[0]! };
}

describe('failoverPriority', () => {
  for (const favourite of ['b', 'c']) {
    it(`lets ${favourite} take over if it has the highest`, async () => {
      const { cluster, a } = await clusterOf({ b: 1, c: 1, [favourite]: 2 });
      a.kill();
      await cluster.expectPrimariesToStay(favourite);
    });

    it(`makes a primary that stops hand over to ${favourite} if it has the highest`, async () => {
      const { cluster, a } = await clusterOf({ b: 1, c: 1, [favourite]: 2 });
      const { failover, members } = a.node.report.status();
      expect(failover?.successorId).to.equal(members.find(({ name }) => name === favourite)!.nodeId);
      await cluster.clock.until(a.node.admin.resign());
      expect(cluster.primaries).to.deep.equal([favourite]);
    });
  }

  it('of 0 on the only proven holder shows as an obstacle once the primary is gone', async () => {
    const { cluster, a, b } = await clusterOf({ b: 1, c: 0 });
    b.kill();
    void writing(a, 'only on c');
    await cluster.clock.advance(100);
    a.kill();
    await b.start();
    await cluster.expectPrimariesToStay();
    expect(reasonsOf(b)).to.include('c has more of the log');
  });

  it('of 0 keeps a holder from taking over, which the status says, but not from a plain promotion', async () => {
    const { cluster, a, b } = await clusterOf({ b: 0 });
    for (const machine of [a, b]) expect(reasonsOf(machine)).to.include('failoverPriority of 0');
    await cluster.clock.until(a.node.admin.resign());
    a.kill();
    await cluster.expectPrimariesToStay();
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
  });
});
