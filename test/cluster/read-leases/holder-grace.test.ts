import { expect } from 'chai';
import { LIMITS } from '../../../lib/base/limits.ts';
import type { HolderFence } from '../../../lib/cluster/read-leases/holder-fence.ts';
import { HolderGrace } from '../../../lib/cluster/read-leases/holder-grace.ts';
import { OwnStalls } from '../../../lib/cluster/read-leases/own-stalls.ts';
import { LEASE_MS } from '../../../lib/cluster/read-leases/step-lease.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import { executeSingle } from '../../support/execute.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { ArbitratedCluster, writing } from '../auto-failover/arbitrated-cluster.ts';
import { promote } from '../promotion/three-nodes.ts';

describe('a holder without a read lease', () => {
  for (const end of ['stop', 'kill'] as const) {
    it(`can be promoted without force if the idle primary dies a second after its ${end}`, async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(2);
      await cluster.expectWritten(a, 'key');
      await b[end]();
      await cluster.clock.advance(1_000);
      a.kill();
      await b.start();
      expect(await promote(cluster, b)).to.include({ type: 'promoted' });
      expect(b.get('key')).to.equal('key');
    });
  }

  const waiters: Record<string, (primary: Machine) => Promise<unknown>> = {
    'a write': (primary) => writing(primary, 'key', 'local'),
    'a write that changes nothing': ({ node }) =>
      executeSingle(node.writes, { kind: 'delete', key: 'no' }, {}),
    'a fresh read': ({ node }) => node.step.untilSure(5_000),
  };
  for (const [waiter, begin] of Object.entries(waiters)) {
    it(`is dropped as soon as ${waiter} waits for it`, async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(2);
      await b.stop();
      await cluster.clock.advance(200);
      expect(cluster.record.holders).to.have.length(2);
      const startMs = cluster.clock.monotonicMs();
      await cluster.clock.until(begin(a));
      expect(cluster.clock.monotonicMs() - startMs).to.be.below(100);
      expect(cluster.record.holders).to.have.length(1);
    });
  }

  it('can be forgotten right after its stop', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    await b.stop();
    await cluster.clock.until(a.node.admin.forget('b'));
    expect(a.node.report.status().members).to.have.length(1);
  });

  it('is dropped by an idle primary before it would take over across a cut link', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.network.partition(a.url, b.url);
    await cluster.clock.advance(LIMITS.failoverAfterMs);
    expect(cluster.record.holders).to.deep.equal([a.node.nodeId]);
  });

  it('is dropped at once if it would keep a third node out of step, but the last one stays', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    const holders = [a.node.nodeId, c.node.nodeId];
    await b.stop();
    await cluster.clock.advance(LEASE_MS + 100);
    expect(c.node.step.isSure).to.equal(true);
    await c.stop();
    await cluster.clock.advance(1_000);
    expect(cluster.record.holders).to.have.members(holders);
  });

  for (const count of [2, 3] as const) {
    it(`stays one of ${count} holders while it is late, but confirms in time`, async () => {
      const { cluster, a, b, c } = await ArbitratedCluster.of(count);
      let delayMs = 0;
      b.kill({
        delay: ({ name, path }) =>
          sleep(cluster.clock, name === 'writeAt' && path.includes('/wal/') ? delayMs : 0),
      });
      await b.start();
      await cluster.untilHealed(...[a, b, c].slice(0, count));
      await cluster.expectWritten(a, 'first');
      const { sequence } = cluster.record;
      delayMs = 380;
      for (let index = 0; index < 10; index += 1) await cluster.expectWritten(a, `key${index}`);
      expect(cluster.record.sequence).to.equal(sequence);
      expect([a, b].map(({ node }) => node.step.doubt)).to.deep.equal([undefined, 'behind']);
      expect(a.node.report.status().followers.find(({ name }) => name === 'b')).to.include({ inStep: false });
    });
  }
});

describe("the primary's own stall", () => {
  /** Restarts the primary on a clock that can stand still. Returns a function that stalls the process. */
  async function stallable(
    cluster: ArbitratedCluster,
    primary: Machine,
  ): Promise<(ms: number) => Promise<void>> {
    const { clock, network, random } = cluster;
    let held: (() => void)[] | undefined;
    const own = {
      ...clock.incarnation(),
      setTimer: (delayMs: number, callback: () => void) =>
        clock.setTimer(delayMs, () => (held === undefined ? callback() : held.push(callback))),
    };
    primary.kill();
    const transport = network.transportOf(primary.url);
    await primary.start({ environment: { clock: own, disk: primary.disk, random, transport } });
    await cluster.untilHealed(...cluster.machines.filter(({ isRunning }) => isRunning));
    await clock.advance(1_000);
    return async (stallMs) => {
      const due: (() => void)[] = (held = []);
      network.freeze(primary.url);
      await clock.advance(stallMs);
      held = undefined;
      for (const callback of due) callback();
      // As in a real process, the timers fire before the sockets are read.
      await clock.advance(1);
      network.thaw(primary.url);
    };
  }

  for (const count of [2, 3] as const) {
    it(`costs none of ${count} holders its place`, async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(count);
      const stall = await stallable(cluster, a);
      const { sequence } = cluster.record;
      cluster.network.latencyMs = () => 5;
      for (let round = 0; round < 10; round += 1) {
        for (let index = 0; index < 10; index += 1) {
          void writing(a, 'key');
          await cluster.clock.advance(4);
        }
        await stall(round < 5 ? 250 : 800);
      }
      await cluster.clock.advance(LEASE_MS);
      expect(cluster.record.sequence).to.equal(sequence);
      expect(b.node.step.isSure).to.equal(true);
    });
  }

  it('removes no holder if it comes with the first write after an idle period', async () => {
    const { cluster, a } = await ArbitratedCluster.of(2);
    const stall = await stallable(cluster, a);
    const { sequence } = cluster.record;
    cluster.network.latencyMs = () => 5;
    for (let round = 0; round < 10; round += 1) {
      await cluster.clock.advance(3_000 + 25 * round);
      void writing(a, 'key');
      await stall(800);
    }
    await cluster.clock.advance(LEASE_MS);
    expect(cluster.record.sequence).to.equal(sequence);
  });

  it('is noticed before the first review', () => {
    let nowMs = 0;
    const clock = { ...new FakeClock().incarnation(), monotonicMs: () => nowMs };
    const fence = { isMuted: false, isFixed: false, leaseEnds: { fire: () => {} } } as HolderFence;
    const grace = new HolderGrace({
      clock,
      stalls: new OwnStalls(clock),
      failoverAfterMs: LIMITS.failoverAfterMs,
      fence: () => fence,
      isWaitedFor: () => true,
      onUnmuted: () => {},
    });
    grace.renew('b', LEASE_MS);
    grace.watch();
    nowMs += 2 * LEASE_MS;
    expect(grace.covers('b')).to.equal(true);
  });

  it('does not keep a dead holder for ever', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    const stall = await stallable(cluster, a);
    b.kill();
    void writing(a, 'key');
    for (let round = 0; round < 7; round += 1) {
      await stall(250);
      await cluster.clock.advance(100);
    }
    expect(cluster.record.holders).to.deep.equal([a.node.nodeId]);
  });

  it('includes the time in which a hung disk has muted it', async () => {
    let hang: Promise<void> = Promise.resolve();
    const { cluster, a, b } = await ArbitratedCluster.of(2, { delay: () => hang });
    const { sequence } = cluster.record;
    cluster.arbiter.faults.set('b', 'refusing');
    cluster.network.latencyMs = () => 20;
    hang = sleep(cluster.clock, 5_000);
    void writing(a, 'key');
    await cluster.clock.until(hang);
    await cluster.clock.advance(1_000);
    expect(cluster.record.sequence).to.equal(sequence);
    expect(b.node.step.isSure).to.equal(true);
  });
});
