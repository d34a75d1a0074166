import { expect } from 'chai';
import type { DiskImage, Machine } from '../../support/memory-cluster.ts';
import { promote, stateOf } from '../promotion/three-nodes.ts';
import { ArbitratedCluster, reasonsOf } from './arbitrated-cluster.ts';

const FORCE = { force: true, acceptLoss: 'unknown' } as const;
const fenceOf = (machine: Machine): string | undefined => machine.node.report.status().fence?.reason;

/** Takes an image of a machine's disk during a quick restart. */
async function snapshot(cluster: ArbitratedCluster, machine: Machine): Promise<DiskImage> {
  const running = cluster.machines.filter(({ isRunning }) => isRunning);
  machine.kill();
  const image = machine.image();
  await machine.start();
  await cluster.untilHealed(...running);
  return image;
}

/** Returns a pair whose primary `a` is down, on a disk that lacks the acknowledged key `late`. */
async function rolledBackPair(
  { hasArchive } = { hasArchive: false },
): ReturnType<typeof ArbitratedCluster.of> {
  const pair = await ArbitratedCluster.of(2);
  const { cluster, a } = pair;
  if (hasArchive) a.archive = {};
  const image = await snapshot(cluster, a);
  await cluster.expectWritten(a, 'late');
  if (hasArchive) await cluster.until(() => a.node.report.status().archive?.ageMs === 0);
  a.kill();
  a.mount(image);
  cluster.dropPosition();
  return pair;
}

/** Starts a machine on an image, in a network that reaches the arbiter but none of the `production` nodes. */
async function startClone(
  cluster: ArbitratedCluster,
  image: DiskImage,
  production: readonly Machine[],
): Promise<Machine> {
  const clone = cluster.member('clone');
  for (const { url } of production) cluster.network.partition(clone.url, url);
  clone.mount(image);
  await clone.start({ restartGraceMs: 1_000 });
  return clone;
}

describe('a primary that restarts', () => {
  it('goes on at once beside a proven holder, also without the arbiter', async () => {
    const { cluster, a } = await ArbitratedCluster.of(2);
    a.kill();
    cluster.arbiter.fault = 'silent';
    await a.start();
    expect(stateOf(a)).to.equal('primary');
    await cluster.expectWritten(a, 'key', 1);
  });

  it('goes on and archives without the arbiter, after checking the archive', async () => {
    const { cluster, a } = await ArbitratedCluster.of(2);
    a.kill();
    a.archive = {};
    cluster.arbiter.fault = 'silent';
    await a.start();
    expect(await cluster.untilWritesAreBack(a)).to.be.below(2_000);
    await cluster.until(() => a.node.report.status().archive?.ageMs === 0);
  });

  it('takes no writes while a member and the arbiter are both away', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(3);
    for (const machine of [a, b]) machine.kill();
    cluster.arbiter.fault = 'refusing';
    await a.start();
    await cluster.expectPrimariesToStay();
    await b.start();
    expect(await cluster.untilWritesAreBack(a)).to.be.below(2_000);
  });

  it('keeps its epoch after a challenge if its holder has restarted too', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    for (const machine of [a, b]) machine.kill();
    for (const machine of [a, b]) await machine.start();
    expect(await cluster.untilWritesAreBack(a, b)).to.be.within(5_000, 8_000);
    await cluster.untilHealed(a, b);
    expect(cluster.record.epoch.number).to.equal(1);
  });

  it('serves only marked reads during the grace, and then goes on alone', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    await cluster.expectWritten(a, 'key');
    for (const machine of [a, b]) machine.kill();
    await a.start();
    await cluster.clock.advance(29_000);
    expect([stateOf(a), a.get('key'), a.node.step.doubt]).to.deep.equal(['proving', 'key', 'alone']);
    expect(reasonsOf(a)).to.include('for another holder');
    expect(await cluster.untilWritesAreBack(a)).to.be.below(4_000);
  });

  it('needs no grace as the only holder', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    b.kill();
    await cluster.expectWritten(a, 'key');
    a.kill();
    await a.start();
    expect(await cluster.untilWritesAreBack(a)).to.be.within(5_000, 8_000);
  });

  it('waits for a silent archive no longer than the grace', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    for (const machine of [a, b]) machine.kill();
    a.archive = {};
    cluster.objectStore.fault = 'silent';
    await b.start();
    await a.start({ restartGraceMs: 10_000 });
    expect(await cluster.untilWritesAreBack(a)).to.be.within(10_000, 12_000);
  });

  it('serves but does not archive while all members follow it and the arbiter takes no writes', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    for (const machine of [a, b]) machine.kill();
    a.archive = {};
    cluster.arbiter.fault = 'read-only';
    for (const machine of [a, b]) await machine.start();
    expect(await cluster.untilWritesAreBack(a)).to.be.below(3_000);
    await cluster.clock.advance(5_000);
    expect(cluster.objectStore.objects.size).to.equal(0);
    cluster.heal();
    await cluster.untilHealed(a, b);
    await cluster.until(() => a.node.report.status().archive?.ageMs === 0);
  });

  it('goes on although a clone without an arbiter has written other data to the archive', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    const clone = cluster.machine('clone');
    clone.archive = {};
    clone.mount(await snapshot(cluster, a));
    cluster.isolate(clone);
    await clone.start();
    await cluster.expectWritten(clone, 'test');
    await cluster.until(() => clone.node.report.status().archive?.ageMs === 0);
    await a.fill(5);
    for (const machine of [a, b, clone]) machine.kill();
    a.archive = {};
    for (const machine of [a, b]) await machine.start();
    await cluster.expectPrimariesToStay('a');
  });

  it('can be forced to go on without its holder and the arbiter', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    for (const machine of [a, b]) machine.kill();
    cluster.arbiter.fault = 'refusing';
    await a.start({ restartGraceMs: 1_000 });
    await cluster.expectPrimariesToStay();
    expect(await promote(cluster, a)).to.include({ type: 'refused' });
    expect(await promote(cluster, a, FORCE)).to.include({ type: 'promoted' });
    await cluster.expectWritten(a, 'key');
  });
});

describe('a primary whose disk was rolled back', () => {
  it('leaves the role to a holder that runs, also if that answers late', async () => {
    const { cluster, a, b } = await rolledBackPair();
    cluster.isolate(b);
    await a.start();
    await cluster.clock.advance(3_000);
    cluster.heal();
    await cluster.untilHealed(a, b);
    expect([cluster.primaries, a.get('late')]).to.deep.equal([['b'], 'late']);
  });

  it('leaves the role to a holder that boots within the grace', async () => {
    const { cluster, a, b } = await rolledBackPair();
    b.kill();
    await a.start();
    await cluster.expectPrimariesToStay();
    await b.start();
    await cluster.untilHealed(a, b);
    expect([cluster.primaries, a.get('late')]).to.deep.equal([['b'], 'late']);
  });

  it('leaves the role to a restarted holder at a distant site', async () => {
    const { cluster, a, b } = await rolledBackPair();
    b.kill();
    cluster.network.faultOf = ({ target }) => (target === '/peer/state' ? { delayMs: 600 } : undefined);
    for (const machine of [a, b]) await machine.start();
    await cluster.untilWritesAreBack(b);
    expect(b.get('late')).to.equal('late');
  });

  it('stays out if a holder that it does not reach objects', async () => {
    const { cluster, a, b } = await rolledBackPair();
    b.kill();
    cluster.network.partition(a.url, b.url);
    await b.start();
    await a.start({ restartGraceMs: 1_000 });
    await cluster.expectPrimariesToStay();
    expect(fenceOf(a)).to.include('b has more of the log');
  });

  for (const fault of [undefined, 'silent'] as const) {
    it(`is not proven by a replica that it had dropped, while the arbiter is ${fault ?? 'up'}`, async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(2);
      a.archive = {};
      const image = await snapshot(cluster, a);
      cluster.isolate(b);
      await cluster.clock.advance(15_000);
      await cluster.expectWritten(a, 'late');
      await cluster.until(() => a.node.report.status().archive?.ageMs === 0);
      a.kill();
      a.mount(image);
      cluster.dropPosition();
      cluster.network.heal();
      cluster.arbiter.fault = fault;
      await a.start();
      expect(stateOf(a)).not.to.equal('primary');
      await cluster.expectPrimariesToStay();
      expect(fenceOf(a)).to.include('the archive has writes');
    });
  }

  it('stays out beyond the grace if the archive has more', async () => {
    const { cluster, a, b } = await rolledBackPair({ hasArchive: true });
    b.kill();
    await a.start({ restartGraceMs: 1_000 });
    await cluster.expectPrimariesToStay();
    expect(fenceOf(a)).to.include('the archive has writes');
    await b.start();
    await cluster.untilHealed(a, b);
    expect(a.get('late')).to.equal('late');
  });

  it('follows the other node if the snapshot is from its time as a replica', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    const image = await snapshot(cluster, b);
    await promote(cluster, b);
    await cluster.untilHealed(a, b);
    await cluster.expectWritten(b, 'late');
    b.kill();
    b.mount(image);
    await b.start();
    await cluster.untilWritesAreBack(a);
    await cluster.untilHealed(a, b);
    expect(b.get('late')).to.equal('late');
  });
});

describe('a pair whose disks were both rolled back', () => {
  it('waits for an operator, and warns that operator of the archive', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    const images = new Map<Machine, DiskImage>();
    for (const machine of [a, b]) {
      machine.archive = {};
      images.set(machine, await snapshot(cluster, machine));
    }
    await cluster.expectWritten(a, 'late');
    await cluster.until(() => a.node.report.status().archive?.ageMs === 0);
    for (const machine of [a, b]) machine.kill();
    cluster.dropPosition();
    for (const [machine, image] of images) {
      machine.mount(image);
      await machine.start();
    }
    await cluster.expectPrimariesToStay();
    expect(JSON.stringify(await promote(cluster, b))).to.include('the archive has writes');
  });
});

describe('a clone of the primary that reaches only the arbiter', () => {
  for (const [objector, deaf, reason] of [
    ['primary', 'b', 'a, is the running primary'],
    ['replica', 'a', 'b follows another process'],
  ] as const) {
    it(`stays out once the ${objector} objects, also after production has stopped`, async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(2);
      const image = await snapshot(cluster, a);
      await cluster.clock.advance(1_000);
      const { record } = cluster;
      cluster.arbiter.faults.set(deaf, 'refusing');
      const clone = await startClone(cluster, image, [a, b]);
      await cluster.expectPrimariesToStay('a');
      expect(fenceOf(clone)).to.include(reason);
      for (const machine of [a, b, clone]) machine.kill();
      await clone.start({ restartGraceMs: 1_000 });
      await cluster.expectPrimariesToStay();
      expect(cluster.record).to.deep.equal(record);
    });
  }

  it('gives the other nodes more time to object if the arbiter has held up a read of its challenge', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    const { arbiter, clock } = cluster;
    const image = await snapshot(cluster, a);
    for (const { name } of [a, b]) arbiter.faults.set(name, 'refusing');
    // The slow verification makes the clone's timeouts grow, so that the late answer below counts.
    const { readMs, writeMs } = arbiter;
    arbiter.writeMs = 4_000;
    clock.setTimer(3_000, () => (arbiter.writeMs = writeMs));
    const clone = await startClone(cluster, image, [a, b]);
    await cluster.until(() => arbiter.probe!.text.includes('challenge'));
    arbiter.readMs = 7_000;
    await clock.advance(1_000);
    arbiter.readMs = readMs;
    await clock.advance(8_000);
    expect(stateOf(clone)).to.equal('proving');
    arbiter.faults.clear();
    await cluster.until(() => fenceOf(clone) !== undefined);
    expect(cluster.primaries).to.deep.equal(['a']);
  });

  it('gains nothing from a clone of the replica', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(2);
    c.mount(await snapshot(cluster, b));
    const clone = await startClone(cluster, await snapshot(cluster, a), [a, b]);
    const { record } = cluster;
    for (const { url } of [a, b]) cluster.network.partition(c.url, url);
    await c.start({ follow: clone.url });
    await cluster.clock.advance(20_000);
    await cluster.expectPrimariesToStay('a');
    expect(cluster.record).to.deep.equal(record);
  });
});

describe('a holder that restarts alone', () => {
  it('can be promoted, but does not promise that nothing is lost', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    for (const machine of [a, b]) machine.kill();
    await b.start();
    const outcome = await promote(cluster, b);
    expect(outcome).to.include({ type: 'promoted' });
    expect(JSON.stringify(outcome)).to.include('rolled back').and.to.not.include('loses nothing');
  });
});

describe('two holders that restart without their primary', () => {
  it('choose one of them after a challenge', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    for (const machine of [a, b, c]) machine.kill();
    for (const machine of [b, c]) await machine.start();
    expect(await cluster.untilWritesAreBack(b, c)).to.be.within(5_000, 15_000);
    await cluster.untilHealed(b, c);
  });
});
