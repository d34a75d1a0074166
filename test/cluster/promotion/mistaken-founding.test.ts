import { expect } from 'chai';
import type { NodeOptions } from '../../../lib/node/node-options.ts';
import { type DiskImage, type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import { promote, stateOf, untilEqual, untilMembers } from './three-nodes.ts';

interface EmptiedPair {
  readonly cluster: MemoryCluster;
  readonly primary: Machine;
  readonly replica: Machine;
  readonly volume: DiskImage;
}

/** Returns a pair whose replica is down, and whose primary has started on an empty disk. */
async function emptiedPair(options: Partial<NodeOptions> = {}): Promise<EmptiedPair> {
  const { cluster, primary, replica } = await MemoryCluster.pair();
  await primary.fill(10);
  await untilMembers(cluster, 2, primary, replica);
  await untilEqual(cluster, primary, replica);
  await cluster.stopAll();
  const volume = primary.image();
  primary.mount(undefined);
  await primary.start(options);
  return { cluster, primary, replica, volume };
}

async function stateAfterCall({ cluster, primary, replica }: EmptiedPair): Promise<string> {
  await replica.start();
  await cluster.clock.advance(3_000);
  return stateOf(primary);
}

async function restart(machine: Machine): Promise<void> {
  await machine.stop();
  await machine.start();
}

describe('a primary that has started without its disk', () => {
  it('stops serving when its replica calls, also after a restart, and works again with its disk', async () => {
    const pair = await emptiedPair();
    const { cluster, primary, replica, volume } = pair;
    await primary.fill(1, 'stray');
    expect(await stateAfterCall(pair)).to.equal('fenced');
    await replica.stop();
    await restart(primary);
    expect(() => primary.get('key9')).to.throw(/started without its disk.*mount the disk/);
    expect(() => primary.node.routing.writeRoute()).to.throw();
    await primary.stop();
    primary.mount(volume);
    for (const machine of [primary, replica]) await machine.start();
    await primary.fill(1, 'more');
    await untilEqual(cluster, primary, replica);
  });

  it('stops serving after a restart if it has no writes', async () => {
    const pair = await emptiedPair();
    await restart(pair.primary);
    expect(await stateAfterCall(pair)).to.equal('fenced');
  });

  it('stops serving if it advertises localhost', async () => {
    expect(await stateAfterCall(await emptiedPair({ advertiseUrl: 'http://localhost' }))).to.equal('fenced');
  });

  it('keeps its new cluster after a forced promotion', async () => {
    const pair = await emptiedPair();
    const { cluster, primary } = pair;
    await stateAfterCall(pair);
    expect(await promote(cluster, primary)).to.include({ type: 'refused' });
    await promote(cluster, primary, { force: true, acceptLoss: 'unknown' });
    await cluster.clock.advance(5_000);
    expect(stateOf(primary)).to.equal('primary');
  });
});

describe("a cluster at the address of another cluster's primary", () => {
  it('goes on if the operator has asked for it', async () => {
    expect(await stateAfterCall(await emptiedPair({ isNewCluster: true }))).to.equal('primary');
  });

  it('goes on if it has had a replica', async () => {
    const pair = await emptiedPair();
    const own = pair.cluster.machine('own', { follow: pair.primary.url });
    await own.start();
    await untilMembers(pair.cluster, 2, pair.primary, own);
    expect(await stateAfterCall(pair)).to.equal('primary');
    await own.stop();
    await pair.cluster.clock.advance(12_000);
    await pair.cluster.clock.until(pair.primary.node.admin.forget('own'));
    await pair.cluster.clock.advance(5_000);
    expect(stateOf(pair.primary)).to.equal('primary');
  });

  it('goes on if it has writes, and has restarted', async () => {
    const pair = await emptiedPair();
    await pair.primary.fill(1);
    await restart(pair.primary);
    expect(await stateAfterCall(pair)).to.equal('primary');
  });

  it('goes on if it has writes, and has run for an hour (slow)', async () => {
    const pair = await emptiedPair();
    await pair.primary.fill(1);
    await pair.cluster.clock.advance(3_600_000);
    expect(await stateAfterCall(pair)).to.equal('primary');
  });
});

describe('a new cluster', () => {
  it("goes on if another cluster's replica is told to follow it", async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await untilMembers(cluster, 2, primary, replica);
    await replica.stop();
    const other = cluster.machine('other');
    await other.start();
    await replica.start({ follow: other.url });
    await cluster.clock.advance(5_000);
    expect(stateOf(other)).to.equal('primary');
  });
});
