import { expect } from 'chai';
import { type Machine, MemoryCluster, handlerOf } from '../../support/memory-cluster.ts';
import { promote, stateOf, threeNodesWithData, untilEqual, untilMembers } from './three-nodes.ts';
import { executeSingle } from '../../support/execute.ts';

describe('a replica that has voted for a target', () => {
  for (const [where, moved] of [
    ['', []],
    [' at another address', ['b']],
    [' at another address, as the primary is', ['a', 'b']],
  ] as const) {
    it(`follows the primary again once the target is back${where}`, async () => {
      const { cluster, a, b, c } = await promisedToTheDead();
      for (const name of moved) {
        const machine = { a, b }[name];
        if (machine.isRunning) machine.crash();
        await machine.start({ advertiseUrl: `http://moved-${name}` });
        cluster.network.listen(`http://moved-${name}`, handlerOf(machine.node));
        cluster.network.unlisten(machine.url);
      }
      if (!b.isRunning) await b.start();
      await cluster.clock.advance(120_000);
      const state = stateOf(c);
      await cluster.stopAll();
      expect(state).to.equal('following');
    });
  }

  it('follows the primary again once the dead target is removed and the primary has opened a later epoch', async () => {
    const { cluster, a, c } = await promisedToTheDead();
    expect(await promote(cluster, a)).to.include({ type: 'refused' });
    await a.node.admin.forget('b');
    expect(await promote(cluster, a)).to.include({ type: 'promoted', kind: 'failover' });
    await untilEqual(cluster, a, c);
    expect(c.node.report.status())
      .to.deep.include({ state: 'following', promise: null })
      .and.to.have.property('members')
      .with.lengthOf(2);
    await cluster.stopAll();
  });

  it('follows the primary again if the target returns wiped, once the primary has opened a later epoch', async () => {
    const { cluster, a, b, c } = await promisedToTheDead();
    b.mount(undefined);
    await b.start();
    await cluster.clock.untilTrue(
      () => b.node.report.health().ok && a.node.report.status().members.length === 3,
    );
    expect(await promote(cluster, a)).to.include({ type: 'promoted', kind: 'failover' });
    await untilEqual(cluster, a, b, c);
    expect(stateOf(c)).to.equal('following');
    await cluster.stopAll();
  });

  it('does not help the primary to overrule the target and another node, although both were removed', async () => {
    const cluster = new MemoryCluster();
    const { network } = cluster;
    const a = cluster.machine('a');
    await a.start();
    const [b, c, d] = ['b', 'c', 'd'].map((name) => cluster.machine(name, { follow: a.url })) as [
      Machine,
      Machine,
      Machine,
    ];
    for (const each of [b, c, d]) await each.start();
    await untilMembers(cluster, 4, a, b, c, d);
    await a.fill(10);
    await untilEqual(cluster, a, b, c, d);
    await cluster.clock.advance(3_000);
    for (const each of [b, c, d]) network.partition(a.url, each.url);
    await cluster.clock.advance(15_000);
    // c is promised to b, and hears nothing more.
    promote(cluster, b).catch(() => {});
    await cluster.clock.untilTrue(() => stateOf(b) === 'primary');
    network.partition(b.url, c.url);
    network.partition(d.url, c.url);
    expect(stateOf(c)).to.equal('promised');
    await cluster.clock.until(
      executeSingle(b.node.writes, { kind: 'put', key: 'paid', value: 'yes' }, {}, { ack: 1 }),
    );
    await a.node.admin.forget('b');
    await a.node.admin.forget('d');
    network.join(a.url, c.url);
    await cluster.clock.advance(5_000);
    expect(await promote(cluster, a)).to.include({ type: 'refused' });
    network.heal();
    await untilEqual(cluster, b, a, c, d);
    expect(b.get('paid')).to.equal('yes');
    await cluster.stopAll();
  });
});

/** `c` is promised to `b`, which is gone; the primary `a` goes on. */
async function promisedToTheDead(): ReturnType<typeof threeNodesWithData> {
  const { cluster, a, b, c } = await threeNodesWithData();
  await cluster.clock.advance(3_000);
  // The primary can't be reached for a while, so somebody promotes b, which dies in the middle.
  cluster.network.partition(a.url, b.url);
  cluster.network.partition(a.url, c.url);
  await cluster.clock.advance(15_000);
  cluster.network.faultOf = ({ to, target }) =>
    to === c.url && target === '/peer/promise' ? { loseAnswer: true } : undefined;
  promote(cluster, b).catch(() => {});
  await cluster.clock.untilTrue(() => stateOf(c) === 'promised');
  b.crash();
  cluster.network.faultOf = () => undefined;
  cluster.network.heal();
  await cluster.clock.advance(2_000);
  expect([stateOf(a), stateOf(c)]).to.deep.equal(['primary', 'promised']);
  return { cluster, a, b, c };
}
