import { expect } from 'chai';
import { LIMITS } from '../../../lib/base/limits.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { promote } from '../promotion/three-nodes.ts';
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

  /** Delays the primary's answers to the successor's requests on one route, as a busy machine does. */
  function delayAnswers(route: string, delayMs: number, durationMs: number): void {
    const endMs = cluster.clock.monotonicMs() + durationMs;
    cluster.network.faultOf = ({ to, target }) =>
      to === a.url && target === route && cluster.clock.monotonicMs() < endMs ? { delayMs } : undefined;
  }

  it('asks its successor again, if that has refused because the primary was too slow to answer', async () => {
    delayAnswers('/peer/state', 2_000, 1_000);
    await cluster.clock.until(a.node.admin.resign());
    expect(cluster.primaries).to.deep.equal(['b']);
  });

  it('takes as much time for the handover as it is given', async () => {
    delayAnswers('/peer/handover', 6_000, 1_000);
    await cluster.clock.until(a.node.admin.resign(15_000));
    expect(cluster.primaries).to.deep.equal(['b']);
  });

  it('gives up in time if its successor keeps refusing', async () => {
    delayAnswers('/peer/state', 2_000, 60_000);
    const startMs = cluster.clock.monotonicMs();
    await cluster.clock.until(a.node.admin.resign());
    expect(cluster.clock.monotonicMs() - startMs).to.be.at.most(LIMITS.resignationMs);
    expect(cluster.primaries).to.deep.equal(['a']);
  });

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

  it('does not get the role back from an unhealthy successor', async () => {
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

  for (const options of [{}, { force: true, acceptLoss: 'unknown' }] as const) {
    it(`refuses to be promoted with ${JSON.stringify(options)}`, async () => {
      await handOver();
      const refusal = await promote(cluster, a, options);
      expect(refusal).to.include({ type: 'refused', code: 'not-ready' });
      expect(refusal).to.have.property('message').that.includes('a is stopping');
      await cluster.expectWritten(b, 'later');
    });
  }

  it('can take over again after its next start', async () => {
    await handOver();
    await a.stop();
    await a.start();
    await cluster.untilHealed(a, b);
    b.kill();
    await cluster.untilWritesAreBack(a);
  });
});
