import { expect } from 'chai';
import type { PromoteEvent, PromotionPlan } from '../../../lib/protocol/promotion-document.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import {
  LIVE_AT_ACK_ONE,
  promote,
  promotionEvents,
  threeNodesWithData,
  untilMembers,
} from './three-nodes.ts';

const FORCE = { force: true, acceptLoss: 'unknown' } as const;
const STEP = { live: { ...LIVE_AT_ACK_ONE, ackDefault: 'step' } } as const;

async function settledPair(ackDefault: 'local' | 'step' | 1): ReturnType<typeof MemoryCluster.pair> {
  const pair = await MemoryCluster.pair({ live: { ...LIVE_AT_ACK_ONE, ackDefault } });
  await untilMembers(pair.cluster, 2, pair.primary, pair.replica);
  await pair.cluster.clock.advance(3_000);
  return pair;
}

async function planOf(cluster: MemoryCluster, machine: Machine, options = {}): Promise<PromotionPlan> {
  const [first] = await cluster.clock.until(promotionEvents(machine, { ...options, isDryRun: true }));
  return (first as Extract<PromoteEvent, { type: 'plan' }>).plan;
}

async function expectNeedsForce(cluster: MemoryCluster, machine: Machine): Promise<void> {
  for (const options of [{}, { force: true, acceptLoss: 1_000 }]) {
    expect(await promote(cluster, machine, options))
      .to.include({ type: 'refused', command: `bin/promote ${machine.url} --force --accept-loss unknown` })
      .with.property('message')
      .that.includes('was not in step when it last heard from the primary');
  }
  const { mayLoseAfter, target } = await planOf(cluster, machine, FORCE);
  expect(mayLoseAfter).to.equal(target.position);
  expect(await promote(cluster, machine, FORCE)).to.include({ type: 'promoted', kind: 'forced' });
}

describe('a failover without an arbiter', () => {
  for (const level of ['step', 'local'] as const) {
    it(`needs no force in a healthy pair at ack=${level}, and says from when on writes may be lost`, async () => {
      const { cluster, primary, replica } = await settledPair(level);
      primary.kill();
      const killedMs = cluster.clock.wallMs();
      await cluster.clock.advance(60_000);
      const { mayLoseAfter, warnings } = await planOf(cluster, replica);
      expect(Date.parse(mayLoseAfter!)).to.be.within(killedMs - 1_000, killedMs);
      expect(warnings.join()).to.include(mayLoseAfter).and.not.include('loses nothing');
      expect(await promote(cluster, replica)).to.include({ type: 'promoted', kind: 'failover' });
    });

    it(`needs force at ack=${level} if the replica has restarted`, async () => {
      const { cluster, primary, replica } = await settledPair(level);
      await replica.stop();
      await primary.fill(20);
      primary.kill();
      await replica.start();
      await expectNeedsForce(cluster, replica);
    });

    it(`needs force at ack=${level} if the primary has answered after the stream broke`, async () => {
      const { cluster, primary, replica } = await settledPair(level);
      cluster.network.faultOf = ({ target }) => (target.startsWith('/wal') ? { refuse: true } : undefined);
      cluster.network.cut(({ target }) => target.startsWith('/wal'));
      await primary.fill(20);
      await cluster.clock.advance(3_000);
      primary.kill();
      await expectNeedsForce(cluster, replica);
    });
  }

  it('needs no force as soon as a new replica is ready', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair(STEP);
    await cluster.clock.untilTrue(() => replica.node.report.readiness().ok);
    primary.kill();
    expect(await promote(cluster, replica)).to.include({ type: 'promoted', kind: 'failover' });
  });

  it('needs force if a replica is ready without ever having had a lease', async () => {
    const cluster = new MemoryCluster();
    const primary = cluster.machine('primary', STEP);
    const replica = cluster.machine('replica', { ...STEP, follow: primary.url });
    cluster.network.latencyMs = () => 400;
    for (const machine of [primary, replica]) await machine.start();
    await cluster.clock.untilTrue(() => replica.node.report.readiness().ok);
    primary.kill();
    await expectNeedsForce(cluster, replica);
  });

  it('needs force if the replica still heard the primary, but had no lease', async () => {
    const { cluster, primary, replica } = await settledPair('step');
    cluster.network.latencyMs = (from) => (from === replica.url ? 2_000 : 1);
    await cluster.clock.advance(1_900);
    primary.kill();
    await expectNeedsForce(cluster, replica);
  });

  it('needs no force after a restart if every write waits for a replica', async () => {
    const { cluster, primary, replica } = await settledPair(1);
    await replica.stop();
    primary.kill();
    await replica.start();
    expect(await promote(cluster, replica)).to.include({ type: 'promoted', kind: 'failover' });
  });

  it('takes the word of a third node that was in step, and has the same log', async () => {
    const { cluster, a, b } = await threeNodesWithData(STEP);
    await cluster.clock.advance(3_000);
    await b.stop();
    await cluster.clock.advance(3_000);
    a.kill();
    await b.start();
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
  });

  it('does not take the word of a third node that was cut off earlier', async () => {
    const { cluster, a, b, c } = await threeNodesWithData(STEP);
    await cluster.clock.advance(3_000);
    cluster.network.partition(a.url, c.url);
    await a.fill(5, 'both');
    await b.stop();
    await a.fill(5, 'alone');
    a.kill();
    await b.start();
    await expectNeedsForce(cluster, b);
  });
});
