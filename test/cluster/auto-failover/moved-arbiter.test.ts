import { expect } from 'chai';
import { MemoryArbiter } from '../../support/memory-arbiter.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { ArbitratedCluster, obstaclesOf, reasonsOf } from './arbitrated-cluster.ts';

/** Restarts a node with a new, empty arbiter. */
async function moveTo(arbiter: MemoryArbiter, cluster: ArbitratedCluster, machine: Machine): Promise<void> {
  machine.kill();
  arbiter.url = 'memory://other';
  await machine.start({ arbiter: arbiter.connect(machine.name, cluster.clock), restartGraceMs: 1_000 });
}

describe("a primary whose arbiter's URL was edited", () => {
  it('acknowledges nothing while it is cut off and the holder takes over', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.isolate(a);
    const copy = new MemoryArbiter();
    copy.overwrite(cluster.arbiter.stored!.text);
    await moveTo(copy, cluster, a);
    await cluster.untilWritesAreBack(b);
    await cluster.clock.advance(15_000);
    expect(await cluster.write(a, 'key')).to.be.a('string');
    expect(reasonsOf(a)).to.include('stays bound to its former arbiter memory://arbiter');
    expect(copy.history).to.deep.equal([]);
  });

  for (const order of ['first', 'last']) {
    it(`binds to the new one once the holder names it too, if the primary moves ${order}`, async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(2);
      const other = new MemoryArbiter();
      for (const machine of order === 'first' ? [a, b] : [b, a]) {
        expect(other.stored).to.equal(null);
        await moveTo(other, cluster, machine);
        await cluster.clock.advance(5_000);
        await cluster.expectWritten(a, 'key', 1);
      }
      await cluster.until(() => [a, b].flatMap(obstaclesOf).length === 0);
      a.kill();
      await cluster.untilWritesAreBack(b);
    });
  }

  it('waits for its holder after a pause too, until the new arbiter has its record', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.isolate(a);
    await cluster.clock.until(a.node.admin.setFailoverPaused(true));
    await cluster.untilWritesAreBack(b);
    a.kill();
    cluster.arbiter.url = 'memory://another-spelling';
    await a.start();
    expect(await cluster.write(a, 'key')).to.be.a('string');
  });

  it('is released by a pause', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    await moveTo(new MemoryArbiter(), cluster, a);
    b.kill();
    expect(await cluster.write(a, 'key')).to.be.a('string');
    await cluster.clock.until(a.node.admin.setFailoverPaused(true));
    await cluster.expectWritten(a, 'key');
  });
});
