import { expect } from 'chai';
import type { WriteResult } from '../../../lib/services/write-api.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import {
  FaultyFile,
  promote,
  promotionEvents,
  stateOf,
  threeNodes,
  threeNodesWithData,
  untilEqual,
  untilMembers,
} from './three-nodes.ts';
import { executeSingle } from '../../support/execute.ts';

/**
 * A write that two nodes have is safe as long as whoever is promoted has to ask one of them. Here both are
 * gone.
 */
describe('a promotion that would lose a confirmed write is refused', () => {
  it('if the node that has the write joined while the others were being polled', async () => {
    const { cluster, primary: a, replica: b } = await MemoryCluster.pair();
    await a.fill(10);
    await untilMembers(cluster, 2, a, b);
    await untilEqual(cluster, a, b);
    await cluster.clock.advance(3_000);
    // The primary's stream is alive; otherwise b gets no answer from it.
    let questions = 0;
    cluster.network.faultOf = ({ from, target }) => {
      if (from !== b.url || target !== '/peer/state') return undefined;
      questions += 1;
      return { delayMs: 5_000 };
    };
    const promoting = promotionEvents(b);
    await cluster.clock.untilTrue(() => questions === 2);
    const c = cluster.machine('c', { follow: a.url });
    await c.start();
    await untilMembers(cluster, 3, a, b, c);
    cluster.network.partition(a.url, b.url);
    await paid(cluster, a);
    expect((await cluster.clock.until(promoting)).at(-1)).to.include({ type: 'refused', betterUrl: c.url });
    await cluster.stopAll();
  });

  it('if a temporary upstream did not yet know the node that has the write', async () => {
    const { cluster, a, b, c, reader } = await withOldReader();
    await untilMembers(cluster, 3, a, b, c);
    await cluster.clock.advance(3_000);
    await b.stop();
    await paid(cluster, a);
    a.crash();
    c.crash();
    await reader.start();
    await b.start({ follow: reader.url });
    await cluster.clock.advance(15_000);
    await expectRefused(cluster, b, c);
  });

  it('if the node that has the write was removed, and only the member list has arrived since', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    await cluster.clock.advance(3_000);
    cluster.network.partition(a.url, b.url);
    await cluster.clock.advance(15_000);
    await paid(cluster, a);
    await c.stop();
    await a.node.admin.forget('c');
    cluster.network.faultOf = ({ from, target }) =>
      from === b.url && target.startsWith('/wal') ? { responseBody: { stallAfterBytes: 400 } } : undefined;
    cluster.network.cut();
    cluster.network.heal();
    await cluster.clock.advance(5_000);
    expect(b.get('paid')).to.equal(undefined);
    a.crash();
    await cluster.clock.advance(15_000);
    await expectRefused(cluster, b, c);
  });

  it('if a temporary upstream did not know the node that has the write, which was settled at that time', async () => {
    const { cluster, a, b, c, reader } = await withOldReader();
    // b has stored that c is a member, and does not hear what follows from that.
    await cluster.clock.untilTrue(
      () => a.node.report.status().members.length === 3 && b.node.report.status().members.length === 3,
    );
    cluster.network.partitionOneWay(a.url, b.url);
    await cluster.clock.untilTrue(() => c.node.report.health().ok);
    await paid(cluster, a);
    expect(b.get('paid')).to.equal(undefined);
    await b.stop();
    a.crash();
    c.crash();
    cluster.network.heal();
    await reader.start();
    await b.start({ follow: reader.url });
    await cluster.clock.advance(15_000);
    await expectRefused(cluster, b, c);
  });

  it('if several temporary upstreams had member lists from before the node with the write joined', async () => {
    const cluster = new MemoryCluster();
    const a = cluster.machine('a');
    await a.start();
    const d = cluster.machine('d', { follow: a.url });
    await d.start();
    await untilMembers(cluster, 2, a, d);
    await a.fill(10);
    const reader = cluster.machine('reader', { follow: d.url });
    await reader.start();
    await untilEqual(cluster, a, d, reader);
    await cluster.clock.advance(3_000);
    await reader.stop();
    const b = cluster.machine('b', { follow: a.url });
    await b.start();
    await untilMembers(cluster, 3, a, b, d);
    await cluster.clock.advance(3_000);
    await d.stop();
    await a.node.admin.forget('d');
    const c = cluster.machine('c', { follow: a.url });
    await c.start();
    await untilMembers(cluster, 3, a, b, c);
    await cluster.clock.advance(3_000);
    await b.stop();
    await paid(cluster, a);
    a.crash();
    c.crash();
    // Its list lacks b and c, and then, from d, only c.
    await reader.start();
    await b.start({ follow: reader.url });
    await cluster.clock.advance(5_000);
    await d.start();
    await cluster.clock.advance(15_000);
    expect(await promote(cluster, b)).to.include({ type: 'refused' });
    expect(stateOf(b)).to.equal('following');
    await cluster.stopAll();
  });

  it('if the node that has the write was removed, and a full disk lost the later announcements', async () => {
    const cluster = new MemoryCluster();
    const file = new FaultyFile();
    const a = cluster.machine('a');
    await a.start();
    const b = cluster.machine('b', { follow: a.url }, file.disk);
    const c = cluster.machine('c', { follow: a.url });
    for (const each of [b, c]) await each.start();
    await untilMembers(cluster, 3, a, b, c);
    await a.fill(10);
    await untilEqual(cluster, a, b, c);
    await cluster.clock.advance(3_000);
    // b's disk is full: it takes no more of the log.
    file.failing = '/';
    await paid(cluster, a);
    await c.stop();
    await a.node.admin.forget('c');
    await cluster.clock.advance(5_000);
    expect(b.get('paid')).to.equal(undefined);
    a.crash();
    await cluster.clock.advance(15_000);
    file.failing = undefined;
    await cluster.clock.advance(5_000);
    await expectRefused(cluster, b, c);
  });

  it('if the node that has the write was removed, returned and was promoted, and only others voted for it', async () => {
    const { cluster, a, b, c } = await threeNodes();
    const { network } = cluster;
    await a.fill(10);
    await untilEqual(cluster, a, b, c);
    await cluster.clock.advance(3_000);
    await c.stop();
    await a.node.admin.forget('c');
    await cluster.clock.advance(3_000);
    network.partition(a.url, b.url);
    network.partition(a.url, c.url);
    await c.start();
    await cluster.clock.advance(15_000);
    // Neither b nor d hears of it.
    network.faultOf = ({ from, to, target }) =>
      from === c.url &&
      to === b.url &&
      target === '/peer/state' &&
      b.node.report.status().state === 'promised'
        ? { refuse: true }
        : undefined;
    expect(await promote(cluster, c)).to.include({ type: 'promoted', kind: 'failover' });
    network.faultOf = () => undefined;
    const d = cluster.machine('d', { follow: a.url });
    network.partition(b.url, c.url);
    network.partition(d.url, c.url);
    await d.start();
    await cluster.clock.advance(3_000);
    network.partition(d.url, a.url);
    network.join(a.url, c.url);
    await untilEqual(cluster, a, c);
    await paid(cluster, c);
    a.crash();
    c.crash();
    await cluster.clock.advance(15_000);
    await expectRefused(cluster, d, c);
  });

  it('if a full disk kept the member list of the last primary from being saved', async () => {
    const cluster = new MemoryCluster();
    const file = new FaultyFile();
    const a = cluster.machine('a');
    await a.start();
    const b = cluster.machine('b', { follow: a.url });
    const c = cluster.machine('c', { follow: a.url }, file.disk);
    const d = cluster.machine('d', { follow: a.url });
    for (const each of [b, c, d]) await each.start();
    await untilMembers(cluster, 4, a, b, c, d);
    await a.fill(10);
    await untilEqual(cluster, a, b, c, d);
    await cluster.clock.advance(3_000);
    // d is forgotten and comes back, which b does not hear.
    await d.stop();
    cluster.network.partition(a.url, b.url);
    await cluster.clock.advance(15_000);
    await a.node.admin.forget('d');
    await untilMembers(cluster, 3, a, c);
    await cluster.clock.advance(3_000);
    a.crash();
    await d.start();
    await cluster.clock.advance(15_000);
    file.failing = 'members.json';
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    await untilEqual(cluster, b, c, d);
    await cluster.clock.advance(3_000);
    c.crash({}, file.disk);
    await paid(cluster, b);
    b.crash();
    d.crash();
    file.failing = undefined;
    cluster.network.heal();
    await a.start();
    await c.start();
    await cluster.clock.advance(15_000);
    await expectRefused(cluster, c, b);
  });
});

/** `c` has just joined; `reader` followed `b` before that, and is away. */
async function withOldReader(): Promise<{
  cluster: MemoryCluster;
  a: Machine;
  b: Machine;
  c: Machine;
  reader: Machine;
}> {
  const { cluster, primary: a, replica: b } = await MemoryCluster.pair();
  await a.fill(10);
  await untilMembers(cluster, 2, a, b);
  const reader = cluster.machine('reader', { follow: b.url });
  await reader.start();
  await untilEqual(cluster, a, b, reader);
  await cluster.clock.advance(3_000);
  await reader.stop();
  const c = cluster.machine('c', { follow: a.url });
  await c.start();
  return { cluster, a, b, c, reader };
}

async function paid(cluster: MemoryCluster, machine: Machine): Promise<WriteResult> {
  return cluster.clock.until(
    executeSingle(machine.node.writes, { kind: 'put', key: 'paid', value: 'yes' }, {}, { ack: 1 }),
  );
}

async function expectRefused(cluster: MemoryCluster, target: Machine, missing: Machine): Promise<void> {
  const outcome = await promote(cluster, target);
  expect(outcome, JSON.stringify(outcome))
    .to.include({ type: 'refused' })
    .and.to.have.property('message')
    .that.includes(`${missing.name} (${missing.url}) can't be asked`);
  expect(stateOf(target)).to.not.equal('primary');
  await cluster.stopAll();
}
