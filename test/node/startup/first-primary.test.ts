import { expect } from 'chai';
import type { Machine } from '../../support/memory-cluster.ts';
import { MemoryCluster } from '../../support/memory-cluster.ts';
import { rejectionOf } from '../../env/rejection.ts';

const PEERS = ['http://db1', 'http://a', 'http://b', 'http://c'];

/** All have one configuration, which names the first primary in another way than that does itself. */
function nodes(peers: readonly string[] = PEERS): {
  cluster: MemoryCluster;
  a: Machine;
  b: Machine;
  c: Machine;
} {
  const cluster = new MemoryCluster();
  const machines = ['a', 'b', 'c'].map((name) => cluster.machine(name, { follow: 'http://db1', peers }));
  for (const { url } of machines) cluster.network.lead(url, 'http://db1', 'http://a');
  const [a, b, c] = machines;
  return { cluster, a: a!, b: b!, c: c! };
}

/** A start that fails leaves nothing behind but the refusal. */
async function refusalOf(
  cluster: MemoryCluster,
  machine: Machine,
  options: Parameters<Machine['start']>[0] = {},
): Promise<unknown> {
  const error = await rejectionOf(machine.start(options));
  await machine.stop();
  await cluster.clock.settle();
  return error;
}

describe('a node that is told to follow itself', () => {
  it('founds the cluster once all others say that they belong to none, and joins theirs after it has lost its disk', async () => {
    const { cluster, a, b, c } = nodes();
    await b.start();
    expect(await refusalOf(cluster, a), 'c may know of a cluster').to.include({ code: 'no-primary' });
    await c.start();
    await a.start();
    await cluster.clock.untilTrue(() => [a, b, c].every(({ node }) => node.report.readiness().ok));
    const { clusterId } = a.node;
    await a.fill(3);
    await a.stop();
    await a.start();
    expect(a.node.role).to.equal('primary');
    await cluster.clock.untilTrue(() => b.get('key2') !== undefined);
    await a.stop();
    a.mount(undefined);
    await a.start();
    expect(a.node.role).to.equal('replica');
    await cluster.clock.untilTrue(() => a.node.report.health().ok);
    expect([a.node.clusterId, a.get('key2')]).to.deep.equal([clusterId, b.get('key2')]);
    await cluster.stopAll();
  });

  it('founds one without peers only when it is told to, also after it was refused', async () => {
    const { cluster, a } = nodes([]);
    expect(await refusalOf(cluster, a))
      .to.include({ code: 'bad-config' })
      .with.property('message')
      .that.contains('--new-cluster');
    expect(
      await refusalOf(cluster, a, { isNewCluster: true, follow: 'http://b' }),
      'who follows another one founds nothing',
    ).to.include({ code: 'bad-config' });
    await a.start({ isNewCluster: true });
    await a.stop();
    await a.start();
    expect(a.node.role).to.equal('primary');
    await cluster.stopAll();
  });

  it('founds no cluster in place of a data directory that disappeared', async () => {
    const { cluster, a, b, c } = nodes();
    await a.start({ isNewCluster: true });
    await a.disk.rename('/data/node', '/data/aside');
    await cluster.clock.until(a.node.failed);
    await a.stop().catch(() => {});
    await b.start();
    await c.start();
    expect(await refusalOf(cluster, a)).to.include({ code: 'data-directory-invalid' });
    await cluster.stopAll();
  });

  it('founds no cluster if follow is a loopback address, which leads every machine to itself', async () => {
    const { cluster, a, b } = nodes();
    for (const machine of [a, b]) {
      cluster.network.lead(machine.url, 'http://localhost', machine.url);
      expect(await refusalOf(cluster, machine, { follow: 'http://localhost' }))
        .to.include({ code: 'bad-config' })
        .with.property('message')
        .that.contains('each machine');
    }
  });
});
