/** Nodes whose addresses lead elsewhere than others believe: who is who is decided by node ids. */
import { expect } from 'chai';
import type { NodeOptions } from '../../../lib/node/node-options.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import { promote, promoteAtAckOne, stateOf, threeNodes, untilEqual } from './three-nodes.ts';

const LOCAL = 'http://localhost';

/** Each calls itself `localhost`, and reaches the others through tunnels of its own. */
async function tunnelled(
  names: string,
  more: Partial<NodeOptions> = {},
): Promise<{ cluster: MemoryCluster; machines: Machine[] }> {
  const cluster = new MemoryCluster();
  const machines: Machine[] = [];
  for (const name of names) {
    const machine = cluster.machine(name, {
      advertiseUrl: LOCAL,
      ...more,
      ...(name !== 'a' && { follow: 'http://tunnel-a' }),
    });
    cluster.network.lead(machine.url, LOCAL, machine.url);
    for (const other of names) cluster.network.lead(machine.url, `http://tunnel-${other}`, `http://${other}`);
    await machine.start({ isNewCluster: name === 'a' });
    machines.push(machine);
  }
  await cluster.clock.untilTrue(() =>
    machines.every(
      ({ node }) => node.report.readiness().ok && node.report.status().members.length === names.length,
    ),
  );
  return { cluster, machines };
}

describe('nodes that give themselves the same address', () => {
  it('are two: writes pass, and the replica can take over, with and without the primary', async () => {
    for (const isAlive of [true, false]) {
      const {
        cluster,
        machines: [a, b],
      } = await tunnelled('ab');
      await a!.fill(5);
      await untilEqual(cluster, a!, b!);
      expect(b!.node.routing.writeRoute()).to.deep.equal({ kind: 'forward', primaryUrl: 'http://tunnel-a' });
      if (!isAlive) a!.crash();
      expect(await promote(cluster, b!)).to.include({
        type: 'promoted',
        kind: isAlive ? 'switchover' : 'failover',
      });
      expect(b!.get('key4')).to.include('4');
      await cluster.stopAll();
    }
  });

  it('find each other by their peers in a failover, and afterwards', async () => {
    const {
      cluster,
      machines: [a, b, c],
    } = await tunnelled('abc', { peers: ['http://tunnel-a', 'http://tunnel-b', 'http://tunnel-c'] });
    await a!.fill(5);
    await untilEqual(cluster, a!, b!, c!);
    a!.crash();
    await cluster.clock.advance(15_000);
    expect(await promote(cluster, b!)).to.include({ type: 'promoted', kind: 'failover' });
    await b!.fill(5, 'more');
    await untilEqual(cluster, b!, c!);
    await a!.start();
    await untilEqual(cluster, a!, b!, c!);
    expect(stateOf(a!)).to.equal('following');
    await cluster.stopAll();
  });
});

describe('nodes that also have the same name', () => {
  it('are not taken for one that was emptied', async () => {
    // As machines that were made from one image.
    const { cluster, machines } = await tunnelled('abcd', { name: 'debian-4455' });
    const [a, , , d] = machines;
    await cluster.clock.untilTrue(() =>
      a!.node.report.status().members.every(({ isSettled }) => isSettled === true),
    );
    await d!.stop();
    await cluster.clock.advance(20_000);
    expect(a!.node.report.status().members).to.have.length(4);
    await cluster.stopAll();
  });
});

describe('machines that have swapped their addresses', () => {
  it('find each other, whatever they call themselves', async () => {
    for (const isTold of [true, false]) {
      const { cluster, primary: a, replica: b } = await MemoryCluster.pair();
      await a.fill(5);
      await untilEqual(cluster, a, b);
      // The list of members has to be there.
      await cluster.clock.untilTrue(() => b.node.report.status().members.length === 2);
      await b.stop();
      await a.stop();
      for (const machine of [a, b]) {
        cluster.network.lead(machine.url, a.url, b.url);
        cluster.network.lead(machine.url, b.url, a.url);
      }
      // With an advertise that nobody has corrected they go on telling the old ones.
      await a.start(isTold ? { advertiseUrl: b.url } : {});
      await b.start({ follow: undefined, ...(isTold && { advertiseUrl: a.url }) });
      await cluster.clock.untilTrue(() => b.node.report.readiness().ok);
      await a.fill(5, 'more');
      await untilEqual(cluster, a, b);
      // What leads to the primary from there, and not to the replica itself.
      expect(b.node.routing.writeRoute()).to.deep.equal({ kind: 'forward', primaryUrl: b.url });
      await cluster.stopAll();
    }
  });

  it('are all asked before one of them is promoted', async () => {
    const { cluster, a, b, c } = await threeNodes();
    await a.fill(5);
    await untilEqual(cluster, a, b, c);
    for (const machine of [b, c]) await machine.stop();
    a.crash();
    for (const machine of [b, c]) {
      cluster.network.lead(machine.url, b.url, c.url);
      cluster.network.lead(machine.url, c.url, b.url);
    }
    await b.start();
    await c.start();
    await cluster.clock.advance(5_000);
    expect(await promoteAtAckOne(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    await untilEqual(cluster, b, c);
    await cluster.stopAll();
  });
});
