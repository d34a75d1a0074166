import { expect } from 'chai';
import { ArbitratedCluster } from '../../cluster/auto-failover/arbitrated-cluster.ts';
import { at, failureOf } from './undo-pair.ts';

describe('an undo at a primary that has been replaced unawares', () => {
  it('is sent on, and not called malformed, if it names a position of the successor', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    const to = at(a.node.reads.visiblePosition());
    cluster.isolate(a);
    await cluster.untilWritesAreBack(b);
    const until = at(b.node.reads.visiblePosition());
    const request = {
      range: {},
      to,
      until,
      isDryRun: false,
      durability: {},
      signal: new AbortController().signal,
    };
    const { code } = await cluster.clock.until(failureOf(a.node.past.undo(request, async () => {})));
    expect([a.node.role, code]).to.deep.equal(['primary', 'not-primary']);
    cluster.heal();
    await cluster.stopAll();
  });
});
