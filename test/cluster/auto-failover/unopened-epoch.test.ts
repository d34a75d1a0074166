import { expect } from 'chai';
import { encodeLeaderRecord } from '../../../lib/cluster/record/leader-record.ts';
import { FaultyFile, stateOf } from '../promotion/three-nodes.ts';
import { ArbitratedCluster } from './arbitrated-cluster.ts';

/** Leaves the record as a primary does that claims a further epoch, and crashes before it opens that. */
function claimNextEpoch({ arbiter, record }: ArbitratedCluster): void {
  const epoch = { number: record.epoch.number + 1, id: 'e'.repeat(32) };
  arbiter.overwrite(encodeLeaderRecord({ ...record, epoch, sequence: record.sequence + 1 }));
}

describe('nodes that restart while the record names an epoch that never began', () => {
  it('take turns with their challenges, so that one of three passes', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    for (const machine of [a, b, c]) machine.kill();
    claimNextEpoch(cluster);
    for (const machine of [a, b, c]) {
      await machine.start();
      await cluster.clock.advance(3_000);
    }
    expect(await cluster.untilWritesAreBack(a, b, c)).to.be.below(10_000);
  });

  it('let the only holder lead again, once all members show that they have no more', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    b.kill();
    await cluster.expectWritten(a, 'key');
    a.kill();
    claimNextEpoch(cluster);
    await a.start();
    await cluster.expectPrimariesToStay();
    await b.start();
    await cluster.untilHealed(a, b);
    expect(b.get('key')).to.equal('key');
  });
});

describe('a fenced primary that takes over again', () => {
  it('finishes its promotion after a crash between the new epoch and the end of its fence', async () => {
    const faulty = new FaultyFile();
    const { cluster, a, b } = await ArbitratedCluster.of(2, faulty.disk);
    await cluster.expectWritten(a, 'key');
    cluster.isolate(a);
    cluster.arbiter.faults.set('b', 'swaps-delayed');
    await cluster.clock.advance(3_000);
    b.kill();
    cluster.arbiter.deliverDelayedSwaps();
    cluster.heal();
    cluster.arbiter.faults.set('a', 'read-only');
    await cluster.until(() => stateOf(a) === 'fenced');
    await cluster.clock.advance(100);

    faulty.failing = 'node.json';
    cluster.heal();
    await cluster.until(() => a.node.report.status().epoch!.number > 2);
    a.losePower();
    faulty.failing = undefined;
    await a.start();
    await b.start();
    await cluster.untilHealed(a, b);
    expect(b.get('key')).to.equal('key');
  });
});
