import { expect } from 'chai';
import { LIMITS } from '../../../lib/base/limits.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { ArbitratedCluster, writing } from './arbitrated-cluster.ts';

describe('a node that has been told to stop', () => {
  let cluster: ArbitratedCluster;
  let a: Machine;
  let b: Machine;
  let isDiskOfBFull: boolean;

  beforeEach(async () => {
    cluster = new ArbitratedCluster();
    isDiskOfBFull = false;
    a = cluster.member('a');
    b = cluster.member(
      'b',
      { follow: a.url },
      {
        intercept: ({ name }) =>
          isDiskOfBFull && name === 'writeAt' ? { kind: 'error', code: 'ENOSPC' } : undefined,
      },
    );
    await a.start();
    await b.start();
    await cluster.untilHealed(a, b);
    await cluster.expectWritten(a, 'before');
  });

  async function handOver(): Promise<void> {
    await cluster.clock.until(a.node.admin.resign());
    await cluster.untilWritesAreBack(b);
  }

  it('does not replace a successor that is cut off, so that the successor can go on after the stop', async () => {
    await handOver();
    cluster.network.partition(a.url, b.url);
    cluster.arbiter.faults.set(b.name, 'silent');
    await cluster.expectPrimariesToStay('b');

    await a.stop();
    cluster.heal();
    await cluster.clock.advance(5_000);
    await cluster.expectWritten(b, 'later');
    expect(b.get('before')).to.equal('before');
  });

  it('does not get the role back from a sick successor', async () => {
    await handOver();
    isDiskOfBFull = true;
    for (let round = 0; round < 20; round += 1) {
      void writing(b, 'key');
      await cluster.clock.advance(500);
    }
    await cluster.expectPrimariesToStay('b');
  });

  it('does not take over as a replica, so that the primary can go on when it is back', async () => {
    await cluster.clock.until(b.node.admin.resign());
    a.kill();
    await cluster.expectPrimariesToStay();

    await b.stop();
    await a.start();
    await cluster.clock.advance(LIMITS.restartGraceMs);
    await cluster.untilWritesAreBack(a);
  });

  it('can take over again after its next start', async () => {
    await handOver();
    await a.stop();
    await a.start();
    await cluster.untilHealed(a, b);
    b.kill();
    await cluster.untilWritesAreBack(a);
  });
});
