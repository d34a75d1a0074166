import { expect } from 'chai';
import type { AckLevel } from '../../../lib/protocol/ack-level.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { ArbitratedCluster, writing } from '../auto-failover/arbitrated-cluster.ts';
import { promote, stateOf } from '../promotion/three-nodes.ts';
import { verdictOf } from './salvage-verdict.ts';

describe('with an arbiter, a tail', () => {
  it('of a primary that was cut off raises no alert, in one failover after the other', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    for (const [primary, successor] of [
      [a, b],
      [b, a],
    ] as const) {
      await cluster.clock.advance(1_000);
      cluster.isolate(primary);
      void writing(primary, 'tail');
      await cluster.untilWritesAreBack(successor);
      cluster.heal();
      await cluster.untilHealed(a, b);
      expect(verdictOf(primary)).to.equal('quiet');
      expect(primary.get('tail')).to.equal(undefined);
    }
  });

  it('of a third node is set aside without an alert, even after a restart', async () => {
    const { cluster, b, c } = await withThirdNodeAhead('step');
    await cluster.untilWritesAreBack(b);
    await c.start();
    await cluster.untilHealed(b, c);
    expect(verdictOf(c)).to.equal('quiet');
    expect(c.get('tail')).to.equal(undefined);
  });

  it('of a third node is set aside with an alert if a write was answered at ack=local', async () => {
    const { cluster, b, c } = await withThirdNodeAhead('local');
    await cluster.untilWritesAreBack(b);
    await c.start();
    await cluster.untilHealed(b, c);
    expect(verdictOf(c)).to.equal('alert');
  });

  it('of a third node waits for an operator after a forced promotion', async () => {
    const { cluster, b, c } = await withThirdNodeAhead('step');
    cluster.arbiter.faults.set(b.name, 'silent');
    await cluster.clock.advance(4_000);
    const outcome = await promote(cluster, b, { force: true, acceptLoss: 'unknown' });
    expect(outcome).to.include({ type: 'promoted', kind: 'forced' });
    cluster.heal();
    await c.start();
    await cluster.clock.advance(10_000);
    expect(stateOf(c)).to.equal('diverged');
  });
});

/** `a` logs a write that reaches only `c`. Then both lose power. */
async function withThirdNodeAhead(
  ack: AckLevel,
): Promise<{ cluster: ArbitratedCluster; b: Machine; c: Machine }> {
  const { cluster, a, b, c } = await ArbitratedCluster.of(3);
  await cluster.clock.advance(1_000);
  await cluster.expectWritten(a, 'before');
  cluster.network.partition(a.url, b.url);
  void writing(a, 'tail', ack);
  await cluster.clock.advance(20);
  expect(c.get('tail')).to.equal('tail');
  a.losePower();
  c.losePower();
  return { cluster, b, c };
}
