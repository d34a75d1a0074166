import { expect } from 'chai';
import { type Clock, sleep } from '../../../lib/env/time/clock.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import type { MemoryDiskOptions } from '../../support/memory-disk.ts';
import { promote, stateOf } from '../promotion/three-nodes.ts';
import { ArbitratedCluster, writing } from './arbitrated-cluster.ts';

/** A disk that a test can slow down, hang or fill. */
class FaultyDisk {
  syncMs = 0;
  isHung = false;
  isFull = false;

  options(clock: Clock): Partial<MemoryDiskOptions> {
    return {
      delay: async ({ name }) => {
        if (this.isHung) await new Promise(() => {});
        if (name === 'writeAt' && this.syncMs > 0) await sleep(clock, this.syncMs);
      },
      intercept: ({ name }) =>
        this.isFull && name === 'writeAt' ? { kind: 'error', code: 'ENOSPC' } : undefined,
    };
  }
}

async function pairWithFaultyDisks() {
  const cluster = new ArbitratedCluster();
  const [diskA, diskB] = [new FaultyDisk(), new FaultyDisk()];
  const a = cluster.member('a', {}, diskA.options(cluster.clock));
  const b = cluster.member('b', { follow: a.url }, diskB.options(cluster.clock));
  for (const machine of [a, b]) await machine.start();
  await cluster.untilHealed(a, b);
  await cluster.expectWritten(a, 'before');
  return { cluster, a, b, diskA, diskB };
}

/** Sends two writes a second to whichever node is the primary. */
async function writeFor(cluster: ArbitratedCluster, durationMs: number): Promise<void> {
  for (let passedMs = 0; passedMs < durationMs; passedMs += 500) {
    const primary = cluster.machines.find(({ name }) => cluster.primaries.includes(name));
    if (primary !== undefined) void writing(primary, 'key');
    await cluster.clock.advance(500);
  }
}

const faultOf = (machine: Machine): string | undefined =>
  machine.node.report.status().failover!.sickness?.kind;

describe('an unhealthy primary', () => {
  it('resigns if its disk is slow, and then does not slow its successor down', async () => {
    const { cluster, b, diskA } = await pairWithFaultyDisks();
    diskA.syncMs = 700;
    await writeFor(cluster, 30_000);
    expect(cluster.primaries).to.deep.equal(['b']);
    expect(await cluster.untilWritesAreBack(b)).to.be.below(100);
  });

  it('falls silent if its disk is too full to end the epoch', async () => {
    const { cluster, b, diskA } = await pairWithFaultyDisks();
    diskA.isFull = true;
    await writeFor(cluster, 8_000);
    await cluster.expectWritten(b, 'after');
    expect(b.get('before')).to.equal('before');
  });

  it('is replaced if a quota refuses its rare writes, although the disk has room', async () => {
    const { cluster, a, b, diskA } = await pairWithFaultyDisks();
    diskA.isFull = true;
    expect(await cluster.write(a, 'first')).to.equal('disk-full');
    await cluster.clock.advance(40_000);
    expect(await cluster.write(a, 'second')).to.equal('disk-full');
    await cluster.untilWritesAreBack(b);
  });

  it('is replaced if its disk hangs before a write reaches the log', async () => {
    const { cluster, a, b, diskA } = await pairWithFaultyDisks();
    await writeFor(cluster, 3_000);
    diskA.isHung = true;
    void writing(a, 'hung', 'local');
    expect(await cluster.untilWritesAreBack(b)).to.be.below(6_000);
  });

  it('does not feed the watchdog once it is replaced, if its disk still hangs', async () => {
    const { cluster, a, b, diskA } = await pairWithFaultyDisks();
    await cluster.clock.until(a.node.proveAlive());
    diskA.isHung = true;
    void writing(a, 'hung', 'local');
    await cluster.untilWritesAreBack(b);
    await cluster.until(() => a.node.report.status().state === 'fenced');

    let isProven = false;
    void a.node.proveAlive().then(() => (isProven = true));
    await cluster.clock.advance(5_000);
    expect(isProven).to.equal(false);
  });

  it('resigns if it alone has lost the arbiter, and one of two replicas dies', async () => {
    const { cluster, b, c } = await ArbitratedCluster.of(3);
    cluster.arbiter.faults.set('a', 'silent');
    c.losePower();
    await writeFor(cluster, 12_000);
    await cluster.expectWritten(b, 'after');
  });

  it('keeps its role if the replica is as unhealthy, and reports its fault', async () => {
    const { cluster, a, diskA, diskB } = await pairWithFaultyDisks();
    for (const disk of [diskA, diskB]) disk.syncMs = 700;
    await writeFor(cluster, 60_000);
    expect([cluster.record.epoch.number, faultOf(a)]).to.deep.equal([1, 'disk-slow']);
    for (const disk of [diskA, diskB]) disk.syncMs = 0;
    await cluster.until(() => faultOf(a) === undefined);
  });

  it('keeps its role after a short trouble of its disk', async () => {
    const { cluster, diskA } = await pairWithFaultyDisks();
    diskA.isFull = true;
    await writeFor(cluster, 1_000);
    diskA.isFull = false;
    diskA.syncMs = 700;
    await writeFor(cluster, 3_000);
    diskA.syncMs = 0;
    await cluster.expectPrimariesToStay('a');
  });

  it('keeps its role during a pause, and while the arbiter takes no write of the replica', async () => {
    const { cluster, a, diskA } = await pairWithFaultyDisks();
    await cluster.clock.until(a.node.admin.setFailoverPaused(true));
    diskA.syncMs = 700;
    await writeFor(cluster, 15_000);
    cluster.arbiter.faults.set('b', 'read-only');
    await cluster.clock.until(a.node.admin.setFailoverPaused(false));
    await writeFor(cluster, 15_000);
    expect([cluster.record.epoch.number, stateOf(a), faultOf(a)]).to.deep.equal([1, 'primary', 'disk-slow']);
  });

  it('gets the role back by no resignation for some minutes, but at once by a takeover', async () => {
    const { cluster, a, b, diskA, diskB } = await pairWithFaultyDisks();
    diskA.syncMs = 700;
    await writeFor(cluster, 20_000);
    diskA.syncMs = 0;
    diskB.syncMs = 700;
    await writeFor(cluster, 40_000);
    expect([cluster.primaries, faultOf(b)]).to.deep.equal([['b'], 'disk-slow']);
    b.kill();
    expect(await cluster.untilWritesAreBack(a)).to.be.below(3_000);
  });
});

describe('an arbiter that takes no writes', () => {
  it('lets neither a stop nor an operator end the epoch', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.arbiter.fault = 'read-only';
    expect(await promote(cluster, b)).to.include({ type: 'refused' });
    await cluster.clock.until(a.node.admin.resign());
    await a.stop();
    await a.start();
    await cluster.expectWritten(a, 'key');
  });
});
