import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { shiplog } from '../cli/shiplog-process.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';

describe('a node that was restored beside its old cluster', () => {
  let cluster: TestCluster;
  let old: NodeProcess;
  let arbiter: string;
  const pathOf = (name: string): string => join(cluster.directory, name);
  const restore = (name: string) => shiplog(['snapshot', 'restore', pathOf('backup'), pathOf(name)]);

  beforeEach(async () => {
    cluster = await TestCluster.create();
    arbiter = `file://${pathOf('arbiter')}`;
    old = await cluster.start('old', { arbiter, 'ack-default': 'step' });
    await old.set('price', 'old');
    await shiplog(['snapshot', 'save', old.url, pathOf('backup')]);
    await old.set('price', 'new');
    await restore('restored');
  });
  afterEach(() => cluster.dispose());

  async function expectRefusal(node: NodeProcess): Promise<void> {
    await eventually(async () => node.stderr.includes('would be a second primary'));
    expect(await node.exited).to.equal(78);
  }

  it('refuses to start if a peer runs that cluster, and joins it with an empty directory', async () => {
    const node = await cluster.spawn('restored', { peers: old.url });
    await expectRefusal(node);
    await rm(pathOf('restored'), { recursive: true });
    expect(await (await cluster.start('restored', { peers: old.url })).get('price')).to.equal('new');
  });

  it('refuses to start while the arbiter shows that cluster, and starts once it is stopped', async () => {
    const flags = { arbiter, 'ack-default': 'step' };
    await expectRefusal(await cluster.spawn('restored', flags));
    await old.stop();
    await (await cluster.start('restored', flags)).set('order', '1');
  });

  it('refuses to start if that cluster answers only through the arbiter', async () => {
    await old.stop();
    await old.restart({ advertise: `http://127.0.0.1:${await freePort()}` });
    await expectRefusal(await cluster.spawn('restored', { arbiter, 'ack-default': 'step' }));
  });

  it('exits and keeps its writes if that cluster answers later', async () => {
    await old.stop();
    const node = await cluster.start('restored', { peers: old.url });
    await node.set('order', '1');
    await old.restart();
    await expectRefusal(node);
    expect(await (await cluster.start('restored')).get('order')).to.equal('1');
  });

  it('stays the primary once it has a replica, and status --check reports both primaries', async () => {
    await old.stop();
    const node = await cluster.start('restored', { peers: old.url });
    await cluster.start('replica', { follow: node.url });
    await eventually(async () => (await node.status()).members.length === 2);
    await old.restart();
    await eventually(async () => (await old.status()).state === 'primary');
    await node.stop();
    await node.restart();
    await node.set('order', '1');
    const { code, stderr } = await shiplog(['status', '--check', old.url, node.url]);
    expect(stderr).to.include('2 nodes act as the primary');
    expect(code).to.equal(1);
  });

  it('lets a peer with the same backup become its replica, if that peer names it in follow', async () => {
    await restore('second');
    const first = await cluster.start('restored');
    await first.stop();
    const second = await cluster.start('second', { follow: first.url });
    await first.restart({ peers: second.url });
    await eventually(async () => (await first.status()).members.length === 2);
  });
});
