import { expect } from 'chai';
import { MemoryCluster } from '../../support/memory-cluster.ts';
import { checkOf, untilVerdict } from './verdicts.ts';

describe("the checks of a node's state", () => {
  it('fail on both sides of a lasting partition, although nobody has asked meanwhile', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await cluster.clock.advance(2_000);
    cluster.network.partition(primary.url, replica.url);
    await cluster.clock.advance(30_000);
    expect(checkOf(primary, 'replication')).to.include({
      verdict: 'failed',
      cause: 'it has no connection to replica',
    });
    expect(checkOf(replica, 'replication')).to.include({ verdict: 'failed' });
    cluster.network.heal();
    for (const machine of [primary, replica]) await untilVerdict(cluster, machine, 'replication', 'ok');
  });

  it('name a follower with another release, until it runs the same', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair({ version: '1.0.0' });
    await replica.stop();
    await replica.start({ version: '1.1.0' });
    expect(await untilVerdict(cluster, primary, 'versions', 'failed')).to.equal(
      'it runs 1.0.0, but replica runs 1.1.0',
    );
    await replica.stop();
    await replica.start();
    await untilVerdict(cluster, replica, 'replication', 'ok');
    expect(checkOf(primary, 'versions')).to.include({ verdict: 'ok' });
  });
});
