import { expect } from 'chai';
import type { Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import { promote, stateOf, threeNodes, untilEqual } from './three-nodes.ts';
import { executeSingle } from '../../support/execute.ts';

/**
 * A disk that is put back as it was, like the image of a virtual machine, has forgotten an epoch and every
 * promise for it.
 */
describe('a new primary that starts on an older copy of its disk', () => {
  it('does not let a replica that missed its epoch be promoted without the node that confirmed the epoch', async () => {
    const { cluster, a, b, c, old } = await equalNodes();
    a.crash();
    await cluster.clock.advance(5_000);
    holdBack(cluster, c, b);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    await a.start();
    await untilEqual(cluster, a, b);
    await pay(cluster, b);
    await a.stop();
    await putBack(cluster, b, old);

    expect(await promote(cluster, c)).to.include({
      type: 'refused',
      command: `bin/promote ${c.url} --force --accept-loss unknown`,
    });
    expect(await promote(cluster, b)).to.include({
      type: 'refused',
      command: `bin/promote ${b.url} --force --accept-loss unknown`,
    });
    await a.start();
    await untilEqual(cluster, a, b, c);
    expect(await promote(cluster, c)).to.include({ type: 'promoted', kind: 'failover' });
    await checkPaid({ cluster, a, b, c });
  });

  it('does not make the old primary undo the switchover', async () => {
    const { cluster, a, b, c, old } = await equalNodes();
    // a has ended its epoch, and hears nothing of the next one.
    cluster.network.faultOf = ({ from, to }) =>
      [from, to].includes(a.url) && stateOf(b) === 'primary' ? { refuse: true } : undefined;
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    await untilEqual(cluster, b, c);
    await pay(cluster, b);
    await c.stop();
    await putBack(cluster, b, old);

    expect(stateOf(a)).to.equal('handed-over');
    await c.start();
    await cluster.clock.advance(5_000);
    // b follows a again, and may confirm what that one wrote.
    expect(await promote(cluster, c)).to.include({
      type: 'refused',
      command: `bin/promote ${c.url} --force --accept-loss 0`,
    });
    expect(await promote(cluster, c, { force: true, acceptLoss: 0 })).to.include({ type: 'promoted' });
    await checkPaid({ cluster, a, b, c });
  });

  it('is resolved automatically if no node has any record of its lost epoch', async () => {
    const { cluster, a, b, c, old } = await equalNodes();
    a.crash();
    await cluster.clock.advance(5_000);
    holdBack(cluster, c, b);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    await putBack(cluster, b, old);
    await a.start();
    await untilEqual(cluster, a, b, c);
    await pay(cluster, a);
    await cluster.stopAll();
  });
});

interface Nodes {
  readonly cluster: MemoryCluster;
  readonly a: Machine;
  readonly b: Machine;
  readonly c: Machine;
}

/** `old`: the disk of `b`. */
async function equalNodes(): Promise<Nodes & { readonly old: ReturnType<Machine['image']> }> {
  const nodes = await threeNodes();
  const { cluster, a, b, c } = nodes;
  await a.fill(10);
  await untilEqual(cluster, a, b, c);
  await b.stop();
  const old = b.image();
  await b.start();
  await untilEqual(cluster, a, b, c);
  await cluster.clock.advance(3_000);
  return { ...nodes, old };
}

/** Nothing of the log comes from `to`, for as long as that one runs. */
function holdBack(cluster: MemoryCluster, from: Machine, to: Machine): void {
  const { faultOf } = cluster.network;
  cluster.network.faultOf = (exchange) =>
    exchange.from === from.url && exchange.to === to.url && exchange.target.startsWith('/wal')
      ? { delayMs: 600_000 }
      : faultOf(exchange);
}

async function putBack(
  cluster: MemoryCluster,
  machine: Machine,
  image: ReturnType<Machine['image']>,
): Promise<void> {
  machine.crash();
  machine.mount(image);
  cluster.network.faultOf = () => undefined;
  await machine.start();
  await cluster.clock.advance(15_000);
}

async function pay(cluster: MemoryCluster, machine: Machine): Promise<void> {
  await cluster.clock.until(
    executeSingle(machine.node.writes, { kind: 'put', key: 'paid', value: 'yes' }, {}, { ack: 1 }),
  );
}

async function checkPaid({ cluster, a, b, c }: Nodes): Promise<void> {
  await untilEqual(cluster, a, b, c);
  for (const each of [a, b, c]) expect(each.get('paid')).to.equal('yes');
  await cluster.stopAll();
}
