import { expect } from 'chai';
import type { Machine } from '../../support/memory-cluster.ts';
import { ArbitratedCluster, reasonsOf } from './arbitrated-cluster.ts';

const memberCountOf = (machine: Machine): number => machine.node.report.status().members.length;
const messageOf = (starting: Promise<unknown>): Promise<unknown> =>
  starting.catch((error: unknown) => (error as Error).message);

describe('a pair with an arbiter', () => {
  it('heals without an operator after its replica was emptied', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    b.kill();
    b.mount(undefined);
    await b.start();
    await cluster.untilHealed(a, b);
    expect([a, b].map(memberCountOf)).to.deep.equal([2, 2]);
    await cluster.expectWritten(a, 'key', 'all');
  });

  it('makes a deleted record again, though the replica was emptied and the primary has restarted', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.arbiter.fault = 'refusing';
    b.kill();
    b.mount(undefined);
    await b.start();
    await cluster.until(() => memberCountOf(a) === 3);
    a.kill();
    cluster.arbiter.stored = null;
    cluster.heal();
    await a.start();
    await cluster.untilHealed(a, b);
    await cluster.expectWritten(a, 'key', 'all');
  });

  it('heals without an operator after a machine with another name has replaced the primary', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(2);
    a.losePower();
    await cluster.untilWritesAreBack(b);
    await c.start({ follow: b.url });
    await cluster.untilHealed(b, c);
    await cluster.expectWritten(b, 'key', 1);
    b.kill();
    await cluster.untilWritesAreBack(c);
    expect(c.get('key')).to.equal('key');
  });

  it('does not let an emptied holder take over', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    cluster.arbiter.faults.set('c', 'refusing');
    a.losePower();
    b.losePower();
    b.mount(undefined);
    await b.start({ follow: c.url });
    await cluster.expectPrimariesToStay();
    expect(cluster.isHolder(b)).to.equal(false);
  });

  it('gives a copy of a holder a new id, so that the original is no holder', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(2);
    b.kill();
    c.mount(b.image(), { fileMark: 'copy' });
    await b.start();
    await cluster.untilHealed(a, b);
    cluster.isolate(b);
    await c.start();
    await cluster.untilHealed(a, c);
    expect(cluster.isHolder(b)).to.equal(false);
  });

  it('does not let a holder take over whose id a clone of its machine has brought back', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(2);
    b.kill();
    c.mount(b.image());
    await b.start();
    await cluster.untilHealed(a, b);
    cluster.network.partition(a.url, b.url);
    await cluster.clock.advance(3_000);
    await c.start();
    await cluster.untilHealed(a, c);
    expect(cluster.isHolder(b)).to.equal(true);
    await cluster.expectPrimariesToStay('a');
  });

  it('does not let a copy of the primary go on alone', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    a.kill();
    const copy = a.image();
    await a.start();
    await cluster.expectWritten(a, 'after the copy');
    a.losePower();
    b.losePower();
    a.mount(copy, { fileMark: 'copy' });
    await a.start();
    await cluster.clock.advance(40_000);
    expect(await cluster.write(a, 'key')).to.equal('not-primary');
    expect(reasonsOf(a)).to.include('runs on a copied data directory');
  });

  for (const [option, outdated] of [
    ['follow', { follow: 'http://moved' }],
    ['peers', { follow: undefined, peers: ['http://moved'] }],
  ] as const) {
    it(`lets an emptied member find the cluster by the record, if its option ${option} is out of date`, async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(2);
      await cluster.expectWritten(a, 'key');
      b.kill();
      b.mount(undefined);
      await b.start(outdated);
      await cluster.untilHealed(a, b);
      expect(b.get('key')).to.equal('key');
    });
  }

  it('lets a new node wait for the node that it is told to follow', async () => {
    const { cluster, c } = await ArbitratedCluster.of(2);
    await c.start({ follow: 'http://later' });
    await cluster.clock.advance(3_000);
    expect(c.node.report.status().upstream?.url).to.equal('http://later');
  });

  it('founds no second cluster if the nodes in the record are gone, or the arbiter is down', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    a.kill();
    b.kill();
    a.mount(undefined);
    expect(await messageOf(a.start())).to.match(/holds the record of cluster .* delete the record/);
    cluster.arbiter.fault = 'refusing';
    expect(await messageOf(a.start())).to.match(/can't ask the arbiter .* --new-cluster/);
  });

  for (const [text, found] of [
    ['{"format":2}', 'a record of format 2'],
    ['{"format":1}', 'a damaged record'],
    ['{"form', 'a text that is not JSON'],
    ['{}', 'a text that is not a record of Shiplog'],
  ] as const) {
    it(`founds no cluster if the arbiter holds ${found}`, async () => {
      const cluster = new ArbitratedCluster();
      cluster.arbiter.stored = { text, version: 'unreadable' };
      expect(await messageOf(cluster.member('a').start())).to.include(`holds ${found}`);
    });
  }
});
