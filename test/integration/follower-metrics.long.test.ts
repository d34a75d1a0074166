import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';

describe('the metrics of a primary', () => {
  let cluster: TestCluster;

  beforeEach(async () => {
    cluster = await TestCluster.create();
  });
  afterEach(() => cluster.dispose());

  /** A write for it is refused until the replica is a member, which is a moment after it answers. */
  async function confirms(node: NodeProcess): Promise<boolean> {
    return (await node.request('POST', '/set/a?ack=1&timeout=10s', { body: 'x' })).status === 200;
  }

  async function connectedLines(node: NodeProcess): Promise<readonly string[]> {
    return (await node.request('GET', '/metrics')).body
      .split('\n')
      .filter((line) => line.startsWith('shiplog_follower_connected{'))
      .toSorted();
  }

  it('go on telling of a replica that is gone after the primary was restarted', async () => {
    const primary = await cluster.start('primary');
    const replica = await cluster.start('replica', { follow: primary.url });
    await eventually(() => confirms(primary));
    await replica.kill();
    await eventually(async () =>
      (await connectedLines(primary)).includes('shiplog_follower_connected{follower="replica"} 0'),
    );
    await primary.stop();
    await primary.restart();
    expect(await connectedLines(primary)).to.deep.equal(['shiplog_follower_connected{follower="replica"} 0']);
  });

  it('tell of each of two replicas that bear one name', async () => {
    const primary = await cluster.start('primary');
    const gone = await cluster.start('replica', { follow: primary.url });
    await eventually(() => confirms(primary));
    // The machine was lost, and another one has its configuration: docs/operate/machines.md, "Add a machine".
    await gone.kill();
    const next = await cluster.start('replica', {
      follow: primary.url,
      'data-dir': `${cluster.directory}/next`,
    });
    await eventually(async () => (await next.request('GET', '/readyz')).status === 200);
    const lines = await connectedLines(primary);
    expect(
      lines.filter((line) => line.endsWith(' 0')),
      lines.join('\n'),
    ).to.have.length(1);
    expect(
      lines.filter((line) => line.endsWith(' 1')),
      lines.join('\n'),
    ).to.have.length(1);
  });
});
