import { expect } from 'chai';
import { rejectionOf } from '../../env/rejection.ts';
import { StampedCalls } from '../../faults/simulation/stamped-calls.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { ArbitratedCluster, writing } from '../auto-failover/arbitrated-cluster.ts';

describe('a primary with an arbiter and a write that its replica lacks', () => {
  let cluster: ArbitratedCluster;
  let a: Machine;
  let b: Machine;
  let calls: StampedCalls;
  let replicatedLsn: number;

  beforeEach(async () => {
    ({ cluster, a, b } = await ArbitratedCluster.of(2));
    calls = new StampedCalls(a.node, cluster.clock, { acceptsStale: true });
    await cluster.expectWritten(a, 'old');
    replicatedLsn = a.node.reads.visiblePosition().lsn;
    cluster.isolate(a);
    void writing(a, 'new');
    await cluster.until(() => a.node.reads.visiblePosition().lsn > replicatedLsn);
  });

  it('answers reads of other keys with a position that survives the failover', async () => {
    for (const waitMs of [0, 1_000]) {
      await cluster.clock.advance(waitMs);
      const answers = await cluster.clock.until(Promise.all([calls.get('old'), calls.mget('old')]));
      expect(answers.map(({ position }) => position.lsn)).to.deep.equal([replicatedLsn, replicatedLsn]);
    }
  });

  it('shows that write to no reader if it learns of its successor in time', async () => {
    const reading = rejectionOf(calls.get('new'));
    await cluster.untilWritesAreBack(b);
    cluster.heal();
    expect(String(await cluster.clock.until(reading))).to.include('not-ready');
  });

  it('shows that write to no plain read if it stays cut off', async () => {
    const reading = rejectionOf(new StampedCalls(a.node, cluster.clock).get('new'));
    expect(String(await cluster.clock.until(reading))).to.include('not-in-step');
  });

  it('shows that write at read=any with a warning if it stays cut off, and then without a wait', async () => {
    expect(await cluster.clock.until(calls.get('new'))).to.include({ stamp: 'alone' });
    expect(await calls.get('new')).to.include({ stamp: 'alone' });
  });

  it('keeps the warning of a read that began while it was cut off, and ends when it is in step', async () => {
    await cluster.until(() => !a.node.report.status().inStep);
    const reading = calls.get('new');
    await cluster.clock.advance(10);
    b.kill();
    cluster.heal();
    expect(await cluster.clock.until(reading)).to.include({ stamp: 'alone' });
    expect(a.node.report.status().inStep).to.equal(true);
  });

  it('shows that write to no watcher', async () => {
    const leaving = new AbortController();
    const request = { prefixes: [], keys: [], start: b.node.reads.visiblePosition(), hasValues: true };
    await cluster.until(() => !a.node.report.status().inStep);
    const watch = await a.node.watches.open(request, leaving.signal);
    const events = [...(await watch.next(0)), ...(await cluster.clock.until(watch.next(1_000)))];
    expect(events.map(({ key, position }) => [key, position!.lsn])).to.deep.equal([
      [undefined, replicatedLsn],
      [undefined, replicatedLsn],
    ]);
    leaving.abort(new Error('the test is over'));
  });
});

describe('a replica that has just become one of two holders', () => {
  it('answers reads with a position that the other holder has too', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    for (const replica of [b, c]) replica.kill();
    await cluster.expectWritten(a, 'old');
    const replicatedLsn = a.node.reads.visiblePosition().lsn;
    for (const replica of [b, c]) await replica.start();
    await cluster.until(() => cluster.record.holders.length === 3);
    await cluster.clock.advance(10);

    cluster.isolate(c);
    void writing(a, 'new');
    await cluster.until(() => b.node.reads.visiblePosition().lsn > replicatedLsn);
    const { position } = await cluster.clock.until(new StampedCalls(b.node, cluster.clock).get('old'));
    expect(position.lsn).to.equal(replicatedLsn);
  });
});
