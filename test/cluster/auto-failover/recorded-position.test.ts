import { expect } from 'chai';
import type { DiskImage, Machine } from '../../support/memory-cluster.ts';
import { promote, stateOf } from '../promotion/three-nodes.ts';
import { ArbitratedCluster } from './arbitrated-cluster.ts';

const FORCE = { force: true, acceptLoss: 'unknown' } as const;
/** The primary records its position within this time. */
const RECORDED_MS = 11_000;

/** Returns a pair that is down, and images of its disks from before the acknowledged key `late`. */
async function pairWithOldImages(): Promise<
  Awaited<ReturnType<typeof ArbitratedCluster.of>> & { imageOf: Map<Machine, DiskImage> }
> {
  const pair = await ArbitratedCluster.of(2);
  const { cluster, a, b } = pair;
  const imageOf = new Map<Machine, DiskImage>();
  for (const machine of [a, b]) {
    machine.kill();
    imageOf.set(machine, machine.image());
    await machine.start();
    await cluster.untilHealed(a, b);
  }
  await cluster.expectWritten(a, 'late');
  await cluster.clock.advance(RECORDED_MS);
  for (const machine of [a, b]) machine.kill();
  return { ...pair, imageOf };
}

describe("the position in the arbiter's record", () => {
  for (const archive of ['no', 'a silent'] as const) {
    it(`fences a rolled-back primary with ${archive} archive, until its replica is back`, async () => {
      const { cluster, a, b, imageOf } = await pairWithOldImages();
      a.mount(imageOf.get(a));
      if (archive !== 'no') a.archive = {};
      cluster.objectStore.fault = 'silent';
      await a.start({ restartGraceMs: 1_000 });
      expect(stateOf(a)).to.equal('fenced');
      await cluster.expectPrimariesToStay();
      expect(() => a.get('late')).to.throw(/rolled back.*promote http:\/\/a --force --accept-loss unknown/);
      await b.start();
      await cluster.untilHealed(a, b);
      expect([cluster.primaries, a.get('late')]).to.deep.equal([['b'], 'late']);
    });
  }

  it('lets only a forced promotion go on from a rolled-back replica', async () => {
    const { cluster, b, imageOf } = await pairWithOldImages();
    b.mount(imageOf.get(b));
    await b.start();
    expect(await promote(cluster, b))
      .to.include({ type: 'refused' })
      .with.property('message')
      .that.includes('lacks writes that the arbiter knows of');
    expect(await promote(cluster, b, FORCE)).to.include({ type: 'promoted', kind: 'forced' });
  });

  it('stops a pair whose disks were both rolled back', async () => {
    const { cluster, imageOf } = await pairWithOldImages();
    for (const [machine, image] of imageOf) {
      machine.mount(image);
      await machine.start();
    }
    await cluster.clock.advance(40_000);
    await cluster.expectPrimariesToStay();
  });

  for (const fault of [undefined, 'refusing'] as const) {
    it(`is given up by a forced promotion while the arbiter is ${fault ?? 'up'}`, async () => {
      const { cluster, a, imageOf } = await pairWithOldImages();
      a.mount(imageOf.get(a));
      await a.start();
      cluster.arbiter.fault = fault;
      expect(await promote(cluster, a)).to.include({ type: 'refused' });
      expect(await promote(cluster, a, FORCE)).to.include({ type: 'promoted' });
      cluster.heal();
      await cluster.expectPrimariesToStay('a');
      a.kill();
      await a.start();
      await cluster.untilWritesAreBack(a);
    });
  }

  it('outlasts a takeover whose winner dies at once', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    await cluster.expectWritten(a, 'key');
    await cluster.clock.advance(RECORDED_MS);
    const { position } = cluster.record;
    a.kill();
    await cluster.until(() => cluster.record.primary === b.node.nodeId);
    expect(cluster.record.position).to.deep.equal(position).and.include({ lsn: 2 });
  });

  it('names no write that a holder lacks', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    await cluster.clock.advance(RECORDED_MS);
    cluster.network.latencyMs = (from, to) => (from === a.url && to === b.url ? 5_000 : 1);
    void a.put('unconfirmed', 'x').catch(() => {});
    await cluster.clock.advance(400);
    expect(a.node.report.status().positions.durable).to.match(/-2$/);
    expect(cluster.record.position).to.include({ lsn: 1 });
  });

  it('advances every 10 s under the same record, and not at all in an idle cluster', async () => {
    const { cluster, a } = await ArbitratedCluster.of(2);
    const { history } = cluster.arbiter;
    await cluster.clock.advance(RECORDED_MS);
    const before = cluster.record;
    history.length = 0;
    for (let second = 0; second < 25; second += 1) {
      await cluster.expectWritten(a, 'key');
      await cluster.clock.advance(1_000);
    }
    await cluster.clock.advance(60_000);
    expect(history).to.have.length(4);
    expect(cluster.record).to.deep.equal({ ...before, position: { ...before.position, lsn: 26 } });
  });

  for (const fault of ['silent', 'read-only', 'answers-lost', 'swaps-delayed'] as const) {
    it(`delays no write and catches up after the arbiter's fault ${fault}`, async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(2);
      await cluster.clock.advance(RECORDED_MS);
      cluster.arbiter.fault = fault;
      for (let second = 0; second < 15; second += 1) {
        const startMs = cluster.clock.monotonicMs();
        await cluster.expectWritten(a, 'key');
        expect(cluster.clock.monotonicMs() - startMs).to.be.below(50);
        await cluster.clock.advance(1_000);
      }
      cluster.heal();
      cluster.arbiter.deliverDelayedSwaps();
      await cluster.until(() => cluster.record.position?.lsn === 16);
      await cluster.untilHealed(a, b);
      expect(cluster.record).to.include({ primary: a.node.nodeId });
    });
  }
});
