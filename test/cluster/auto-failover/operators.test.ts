import { expect } from 'chai';
import { VoteBook } from '../../../lib/cluster/votes/vote-book.ts';
import { LEASE_MS } from '../../../lib/cluster/read-leases/step-lease.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { promote, promotionEvents, stateOf } from '../promotion/three-nodes.ts';
import { ArbitratedCluster, obstaclesOf, reasonsOf } from './arbitrated-cluster.ts';

const FORCE = { force: true, acceptLoss: 'unknown' } as const;

function setPaused(cluster: ArbitratedCluster, machine: Machine, isPaused: boolean): Promise<unknown> {
  return cluster.clock.until(machine.node.admin.setFailoverPaused(isPaused));
}

describe('a promotion with an arbiter', () => {
  it('puts a switchover into the record', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    expect(cluster.record).to.deep.include({ primary: b.node.nodeId, epoch: b.node.report.status().epoch });
    await cluster.expectWritten(b, 'key');
    await cluster.untilHealed(a, b, c);
  });

  it('skips the epoch numbers of promotions that the primary has given up', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    a.kill();
    const book = await VoteBook.load(a.disk, '/data/node', cluster.record.primary);
    const epoch = { number: 4, id: 'e'.repeat(32) };
    await book.cast({ kind: 'failover', epoch, targetNodeId: cluster.record.primary, targetUrl: a.url });
    await book.withdraw(epoch.id);
    await a.start();
    await cluster.untilHealed(a, b);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
  });

  it('is cancelled if its swap fails, and the old primary takes writes again', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.arbiter.faults.set('b', 'swaps-delayed');
    expect(await promote(cluster, b)).to.include({ type: 'refused' });
    cluster.arbiter.deliverDelayedSwaps();
    await cluster.untilWritesAreBack(a);
    expect(cluster.record).to.deep.include({ primary: a.node.nodeId, epoch: a.node.report.status().epoch });
  });

  it('is ended by a takeover of the old primary if the target dies after the handover', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.arbiter.faults.set('b', 'swaps-delayed');
    void promotionEvents(b);
    while (stateOf(a) !== 'handed-over') await cluster.clock.advance(1);
    b.kill();
    expect(await cluster.untilWritesAreBack(a)).to.be.below(3_000);
  });

  it('needs force for a node that is no holder', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.network.partition(a.url, b.url);
    await cluster.expectWritten(a, 'only on a');
    a.kill();
    const refusal = await promote(cluster, b);
    expect(refusal).to.have.property('message').that.includes('does not name b as a holder');
    expect(refusal).to.have.property('command').that.includes('--force --accept-loss unknown');
    expect(await promote(cluster, b, FORCE)).to.include({ type: 'promoted', kind: 'forced' });
    expect(cluster.record.holders).to.deep.equal([b.node.nodeId]);
    await cluster.expectWritten(b, 'key');
  });

  for (const kind of ['switchover', 'failover']) {
    it(`needs force for a ${kind} without the arbiter, and writes the record later`, async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(2);
      cluster.arbiter.fault = 'refusing';
      if (kind === 'failover') a.kill();
      expect(await promote(cluster, b))
        .to.have.property('message')
        .that.includes("arbiter can't be used");
      expect(await promote(cluster, b, FORCE)).to.include({ type: 'promoted', kind: 'forced' });
      await cluster.expectWritten(b, 'key');
      cluster.heal();
      await cluster.until(() => cluster.record.primary === b.node.nodeId);
      if (kind === 'failover') await a.start();
      await cluster.untilHealed(a, b);
    });
  }

  it('frees a primary by force that has lost the arbiter and a holder', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.arbiter.fault = 'refusing';
    b.kill();
    await cluster.clock.advance(3_000);
    expect(await promote(cluster, a, FORCE)).to.include({ type: 'promoted', kind: 'forced' });
    await cluster.clock.advance(250);
    await cluster.expectWritten(a, 'key');
    expect(a.node.step.doubt).to.equal('alone');
  });

  it('needs no answer from a member that is no holder', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    await c.stop();
    await setPaused(cluster, a, true);
    a.kill();
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
  });

  it('of a node without the arbiter needs a pause', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    await b.stop();
    b.usesArbiter = false;
    await b.start();
    await cluster.clock.advance(1_000);
    expect(await promote(cluster, b))
      .to.have.property('message')
      .that.includes('failover pause first');
    await setPaused(cluster, a, true);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
  });
});

describe('the pause of automatic failover', () => {
  it('reaches the record and all members from any node, and so does the resume', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    expect(await setPaused(cluster, b, true)).to.deep.equal({ isPaused: true, unreached: [] });
    expect(cluster.record.pause.isPaused).to.equal(true);
    expect([a, b, c].map(obstaclesOf)).to.deep.equal([['paused'], ['paused'], ['paused']]);
    expect(await setPaused(cluster, c, false)).to.deep.equal({ isPaused: false, unreached: [] });
    await cluster.untilHealed(a, b, c);
    a.kill();
    await cluster.untilWritesAreBack(b, c);
  });

  it('names the members that it has not reached, and lets writes go on without them', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    await setPaused(cluster, a, true);
    b.kill();
    await cluster.expectWritten(a, 'key');
    expect(await setPaused(cluster, a, false)).to.deep.equal({ isPaused: false, unreached: ['b'] });
  });

  it('survives a restart and the restore of an older record, and ends only through a primary', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    const backup = cluster.arbiter.stored!.text;
    cluster.arbiter.fault = 'refusing';
    await setPaused(cluster, a, true);
    for (const machine of [a, b, c]) machine.losePower();
    cluster.arbiter.overwrite(backup);
    cluster.heal();
    for (const machine of [b, c]) await machine.start();
    await cluster.expectPrimariesToStay();
    await setPaused(cluster, b, false);
    await cluster.expectPrimariesToStay();
    expect(reasonsOf(b)).to.match(/^the pause ends once a primary/);
  });
});

describe('the resignation before a stop', () => {
  it('makes a holder the primary at once', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    cluster.network.latencyMs = () => 1;
    const startMs = cluster.clock.monotonicMs();
    await cluster.clock.until(a.node.admin.resign());
    expect(stateOf(a)).to.equal('following');
    // The memory network drops the last messages of a node that stops in one go.
    a.node.beginStop();
    await cluster.clock.advance(5);
    await a.stop();
    await cluster.untilWritesAreBack(b, c);
    expect(cluster.clock.monotonicMs() - startMs).to.be.below(LEASE_MS);
  });

  it('leaves the primary in place if the arbiter is down, or failover is paused', async () => {
    const { cluster, a } = await ArbitratedCluster.of(2);
    cluster.arbiter.fault = 'silent';
    const startMs = cluster.clock.monotonicMs();
    await cluster.clock.until(a.node.admin.resign());
    expect(cluster.clock.monotonicMs() - startMs).to.be.below(5_000);
    await cluster.expectPrimariesToStay('a');
    cluster.heal();
    await setPaused(cluster, a, true);
    await cluster.clock.until(a.node.admin.resign());
    expect(cluster.primaries).to.deep.equal(['a']);
  });
});
