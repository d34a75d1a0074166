import { expect } from 'chai';
import type { Watch } from '../../../lib/services/watch/watch-api.ts';
import { StampedCalls } from '../../faults/simulation/stamped-calls.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { ArbitratedCluster, writing } from '../auto-failover/arbitrated-cluster.ts';

describe('a replica with a write that another holder lacks, when the primary dies,', () => {
  let cluster: ArbitratedCluster;
  let a: Machine;
  let b: Machine;
  let c: Machine;
  let watch: Watch;

  beforeEach(async () => {
    ({ cluster, a, b, c } = await ArbitratedCluster.of(3));
    await cluster.expectWritten(a, 'old');
    await cluster.clock.advance(10);
    const request = { prefixes: [], keys: [], start: 'now', hasValues: false } as const;
    watch = await c.node.watches.open(request, new AbortController().signal);
    await watch.next(0);
    cluster.network.partition(a.url, b.url);
    void writing(a, 'new');
    await cluster.until(() => c.get('new') !== undefined);
    a.losePower();
  });

  it('answers reads of other keys with a position that the other holder has', async () => {
    const calls = new StampedCalls(c.node, cluster.clock, { acceptsStale: true });
    const { lsn } = b.node.reads.visiblePosition();
    for (const isSure of [true, false]) {
      await cluster.until(() => c.node.step.isSure === isSure);
      const reads = [calls.get('old'), calls.mget('old'), calls.get('absent')];
      const answers = await cluster.clock.until(Promise.all(reads));
      expect(answers.map(({ position }) => position.lsn)).to.deep.equal([lsn, lsn, lsn]);
    }
  });

  it('shows that write to no watcher if the other holder takes over', async () => {
    cluster.isolate(c);
    const next = watch.next(60_000).catch((error: unknown) => error);
    await cluster.untilWritesAreBack(b);
    cluster.heal();
    expect(await cluster.clock.until(next)).to.include({ code: 'not-ready' });
  });

  it('shows that write to watchers once it has taken over itself', async () => {
    const [event] = await cluster.clock.until(watch.next(4_000));
    expect([event!.key, cluster.primaries]).to.deep.equal(['new', ['c']]);
  });

  it('shows that write to watchers in the end if no node takes over', async () => {
    cluster.arbiter.fault = 'refusing';
    const [event] = await cluster.clock.until(watch.next(10_000));
    expect(event!.key).to.equal('new');
  });
});
