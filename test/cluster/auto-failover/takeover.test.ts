import { expect } from 'chai';
import { SUCCESSOR_WAIT_MS } from '../../../lib/cluster/read-leases/step-lease.ts';
import { promote, stateOf } from '../promotion/three-nodes.ts';
import { ArbitratedCluster, obstaclesOf, reasonsOf, writing } from './arbitrated-cluster.ts';

describe('a takeover', () => {
  for (const count of [2, 3] as const) {
    describe(`among ${count} nodes`, () => {
      it('brings writes back within 2 s if the port of the dead primary refuses', async () => {
        const { cluster, a, b, c } = await ArbitratedCluster.of(count);
        const rest = [b, c].slice(0, count - 1);
        await cluster.expectWritten(a, 'before');
        a.kill();
        expect(await cluster.untilWritesAreBack(...rest)).to.be.within(1_000, 1_500);
        expect(cluster.primaries).to.have.length(1);
        for (const machine of rest) expect(machine.get('before')).to.equal('before');
      });

      it('brings writes back within 3 s if the primary falls silent, and heals when it returns', async () => {
        const { cluster, a, b, c } = await ArbitratedCluster.of(count);
        const rest = [b, c].slice(0, count - 1);
        await cluster.expectWritten(a, 'before');
        a.losePower();
        expect(await cluster.untilWritesAreBack(...rest)).to.be.within(1_800, 2_400);
        await a.start();
        await cluster.untilHealed(a, ...rest);
        expect([a.get('before'), a.get('after')]).to.deep.equal(['before', 'after']);
        expect(cluster.record.epoch.number).to.equal(2);
      });
    });
  }

  it('replaces a primary that is cut off from all, which acknowledges nothing meanwhile', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.isolate(a);
    const cutOff = writing(a, 'cut off');
    expect(await cluster.untilWritesAreBack(b)).to.be.below(3_000);
    expect(await cluster.clock.until(cutOff)).to.equal('outcome-unknown');
    expect(await cluster.write(a, 'local', 'local')).to.equal('too-few-replicas');
    expect(a.node.step.doubt).to.equal('alone');

    // The arbiter alone tells the old primary of its successor.
    cluster.arbiter.faults.clear();
    await cluster.until(() => stateOf(a) === 'fenced');
    cluster.heal();
    await cluster.untilHealed(a, b);
    expect([a.get('cut off'), a.get('after')]).to.deep.equal([undefined, 'after']);
  });

  it('happens with two of three nodes gone', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    await cluster.expectWritten(a, 'before');
    a.losePower();
    b.losePower();
    expect(await cluster.untilWritesAreBack(c)).to.be.below(3_000);
    expect(c.get('before')).to.equal('before');
  });

  it('leaves the holders unchanged, and removes the old primary in a second swap', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    const [oldId, newId] = [a.node.nodeId, b.node.nodeId];
    a.kill();
    await cluster.untilWritesAreBack(b);
    const records = cluster.arbiter.history
      .slice(-2)
      .map((text) => JSON.parse(text) as { holders: string[] });
    expect(records.map(({ holders }) => holders)).to.deep.equal([[newId, oldId], [newId]]);
  });

  it('is left to the holder with the longer log', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    cluster.network.partition(a.url, b.url);
    void writing(a, 'tail');
    await cluster.until(() => c.get('tail') !== undefined);
    a.losePower();
    await cluster.untilWritesAreBack(b, c);
    expect(cluster.primaries).to.deep.equal(['c']);
  });

  it('does not happen while another holder still hears the primary', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(3);
    // Without the arbiter, a can neither remove b nor hand over to c.
    for (const name of ['a', 'c']) cluster.arbiter.faults.set(name, 'silent');
    cluster.network.partition(a.url, b.url);
    await cluster.expectPrimariesToStay('a');
    expect(cluster.isHolder(b)).to.equal(true);
  });

  it('waits two leases after the last grant, even with a shorter timeout', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    await b.stop();
    await b.start({ failoverAfterMs: 700 });
    await cluster.untilHealed(a, b);
    cluster.isolate(a);
    expect(await cluster.untilWritesAreBack(b)).to.be.within(SUCCESSOR_WAIT_MS - 200, 1_800);
  });

  it('is repeated by another holder if the winner dies before it opens its epoch', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    await cluster.expectWritten(a, 'before');
    cluster.arbiter.faults.set('c', 'refusing').set('b', 'swaps-delayed');
    a.kill();
    await cluster.clock.advance(2_000);
    const winnerId = b.node.nodeId;
    b.kill();
    cluster.arbiter.deliverDelayedSwaps();
    expect(cluster.record.primary).to.equal(winnerId);
    cluster.heal();
    await cluster.untilWritesAreBack(c);
    expect(c.get('before')).to.equal('before');
  });

  it('succeeds although the answers to its swaps are lost', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.arbiter.fault = 'answers-lost';
    a.kill();
    expect(await cluster.untilWritesAreBack(b)).to.be.below(2_000);
  });

  it('makes a third node that got ahead of the successor set its tail aside', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    cluster.network.partition(a.url, b.url);
    void writing(a, 'tail');
    await cluster.until(() => c.get('tail') !== undefined);
    a.losePower();
    cluster.isolate(c);
    await cluster.untilWritesAreBack(b);
    cluster.heal();
    await cluster.until(() => cluster.isHolder(c));
    expect([c.get('tail'), c.get('after')]).to.deep.equal([undefined, 'after']);
  });

  it('does not happen if the only holder dies, and waits for that holder', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.network.partition(a.url, b.url);
    await cluster.expectWritten(a, 'only on a');
    a.kill();
    cluster.heal();
    await cluster.expectPrimariesToStay();
    expect(obstaclesOf(b)).to.deep.equal(['no-successor']);
    await a.start();
    await cluster.untilHealed(a, b);
    expect(b.get('only on a')).to.equal('only on a');
  });

  it('is never made by a replica that never takes over, which needs no arbiter', async () => {
    const cluster = new ArbitratedCluster();
    const a = cluster.member('a');
    const embedded = cluster.machine('embedded', { follow: a.url, neverTakesOver: true });
    const configured = cluster.member('configured', { follow: a.url, neverTakesOver: true });
    cluster.arbiter.fault = 'refusing';
    for (const machine of [a, embedded, configured]) await machine.start({ isNewCluster: machine === a });
    await cluster.until(() => a.node.report.status().members.length === 3);
    cluster.heal();
    await cluster.clock.advance(4_000);
    expect(cluster.record.holders).to.deep.equal([a.node.nodeId]);
    expect(reasonsOf(a)).to.equal('embedded never takes over; configured never takes over');
    a.kill();
    await cluster.expectPrimariesToStay();
  });

  describe('by a restarted holder, whose volume may have been rolled back,', () => {
    it('does not happen until an operator promotes it', async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(2);
      a.losePower();
      b.losePower();
      await b.start();
      await cluster.expectPrimariesToStay();
      expect(reasonsOf(b)).to.match(/b has not been in step since it started.*promote http:\/\/b/);
      expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
      await cluster.expectWritten(b, 'after');
    });

    it('is not promised by its status until it has been in step', async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(2);
      b.kill();
      cluster.network.partition(a.url, b.url);
      await b.start();
      await cluster.clock.advance(100);
      expect(cluster.isHolder(b)).to.equal(true);
      expect(reasonsOf(b)).to.equal('this node has not been in step since it started');
      cluster.heal();
      await cluster.until(() => obstaclesOf(b).length === 0);
      a.kill();
      await cluster.untilWritesAreBack(b);
    });

    it('happens once another holder confirms its position, and never on the older volume', async () => {
      const { cluster, a, b, c } = await ArbitratedCluster.of(3);
      b.kill();
      const older = b.image();
      await b.start();
      await cluster.untilHealed(a, b, c);
      await cluster.expectWritten(a, 'before');
      for (const machine of [a, b, c]) machine.losePower();
      b.mount(older);
      await b.start();
      await cluster.expectPrimariesToStay();
      await c.start();
      await cluster.untilWritesAreBack(b, c);
      expect(cluster.primaries).to.deep.equal(['c']);
      await cluster.until(() => b.get('before') !== undefined);
    });
  });
});
