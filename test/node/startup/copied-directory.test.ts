import { expect } from 'chai';
import { rejectionOf } from '../../env/rejection.ts';
import type { NodeOptions } from '../../../lib/node/node-options.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import { stateOf, untilMembers } from '../../cluster/promotion/three-nodes.ts';

const COPY = { fileMark: 'copy' };

/** A primary and a replica with ten keys. */
async function pair(): Promise<{ cluster: MemoryCluster; primary: Machine; replica: Machine }> {
  const nodes = await MemoryCluster.pair();
  await nodes.primary.fill(10);
  await nodes.cluster.clock.untilTrue(() => nodes.replica.get('key9') !== undefined);
  return nodes;
}

/**
 * A machine with what lies on the disk of another one, which is started again. A whole machine was copied
 * where the files' marks are the same.
 */
async function copyOf(
  cluster: MemoryCluster,
  original: Machine,
  options: Partial<NodeOptions>,
  disk: { fileMark?: string } = COPY,
): Promise<Machine> {
  await original.stop();
  const copy = cluster.machine('copy', options);
  copy.mount(original.image(), disk);
  await original.start();
  return copy;
}

async function expectReplica(
  cluster: MemoryCluster,
  primary: Machine,
  replica: Machine,
  copy: Machine,
): Promise<void> {
  let snapshots = 0;
  cluster.network.faultOf = ({ target }) => {
    if (target.startsWith('/snapshot')) snapshots += 1;
    return undefined;
  };
  await copy.start();
  await untilMembers(cluster, 3, primary, replica, copy);
  await primary.fill(1, 'more');
  await cluster.clock.untilTrue(() => copy.get('more0') !== undefined && replica.get('more0') !== undefined);
  expect([primary, replica, copy].map(stateOf)).to.deep.equal(['primary', 'following', 'following']);
  expect(new Set([primary, replica, copy].map(({ node }) => node.nodeId)).size).to.equal(3);
  expect(snapshots).to.equal(0);
  // Also from here on.
  const { nodeId } = copy.node;
  await copy.stop();
  await copy.start();
  await untilMembers(cluster, 3, primary, replica, copy);
  expect(copy.node.nodeId).to.equal(nodeId);
  await cluster.stopAll();
}

describe('a copy of a data directory', () => {
  it('of a primary, with follow, is a replica with an id of its own', async () => {
    const { cluster, primary, replica } = await pair();
    await expectReplica(cluster, primary, replica, await copyOf(cluster, primary, { follow: primary.url }));
  });

  it('of a primary, with follow, is a replica also while the primary is down', async () => {
    const { cluster, primary, replica } = await pair();
    const copy = await copyOf(cluster, primary, { follow: primary.url });
    await primary.stop();
    await copy.start();
    expect(stateOf(copy)).to.equal('following');
    expect(copy.get('key9')).to.be.a('string');
    await copy.stop();
    await primary.start();
    await expectReplica(cluster, primary, replica, copy);
  });

  it('of a primary, with peers, is a replica with an id of its own', async () => {
    const { cluster, primary, replica } = await pair();
    await expectReplica(
      cluster,
      primary,
      replica,
      await copyOf(cluster, primary, { peers: [replica.url, primary.url] }),
    );
  });

  it('of a replica gets an id of its own', async () => {
    const { cluster, primary, replica } = await pair();
    await expectReplica(cluster, primary, replica, await copyOf(cluster, replica, { follow: primary.url }));
  });

  it('of a replica that is down when the copy starts ends up with another id than the original', async () => {
    const { cluster, primary, replica } = await pair();
    const copy = await copyOf(cluster, replica, { follow: primary.url });
    await replica.stop();
    await copy.start();
    await cluster.clock.untilTrue(() => copy.node.report.status().upstream?.connected === true);
    await replica.start();
    await untilMembers(cluster, 3, primary, replica, copy);
    expect(replica.node.nodeId).to.not.equal(copy.node.nodeId);
    await cluster.stopAll();
  });

  it('that was made while the node wrote is replaced by a snapshot if it has an upstream, and refused otherwise', async () => {
    const { cluster, primary, replica } = await pair();
    let snapshots = 0;
    cluster.network.faultOf = ({ target }) => {
      if (target.startsWith('/snapshot')) snapshots += 1;
      return undefined;
    };
    for (const original of [primary, replica]) {
      const copy = await copyOf(cluster, original, {});
      copy.stores.copyDamage = 'rows are missing';
      if (original === primary) {
        expect((await rejectionOf(copy.start())).message)
          .to.contain('stop that node and copy it again')
          .and.contain('rows are missing');
      }
      await copy.start({ follow: primary.url });
      expect(snapshots).to.be.greaterThan(0);
      snapshots = 0;
      await cluster.clock.untilTrue(() => copy.node.report.health().ok && copy.get('key9') !== undefined);
      expect([primary, replica].map(({ node }) => node.nodeId)).to.not.include(copy.node.nodeId);
      await copy.stop();
    }
    await cluster.stopAll();
  });

  it('that was made while the node wrote is not replaced by the data of another cluster', async () => {
    const { cluster, primary } = await pair();
    const other = cluster.machine('other');
    await other.start();
    const copy = await copyOf(cluster, primary, { follow: other.url });
    copy.stores.copyDamage = 'rows are missing';
    const { clusterId } = primary.node;
    await copy.start().catch(() => {});
    await cluster.clock.advance(10_000);
    expect(copy.node.clusterId).to.equal(clusterId);
    expect(copy.node.report.status().fence).to.include({ isForeign: true });
    await cluster.stopAll();
  });

  it('made by cloning the machine finds the original at its former address', async () => {
    const { cluster, primary, replica } = await pair();
    await expectReplica(cluster, primary, replica, await copyOf(cluster, primary, {}, {}));
  });

  it('takes no writes while a replica follows the original, which it can not reach', async () => {
    const { cluster, primary, replica } = await pair();
    const copy = await copyOf(cluster, primary, {}, {});
    await cluster.clock.untilTrue(() => replica.node.report.status().upstream?.connected === true);
    cluster.network.partition(copy.url, primary.url);
    const starting = copy.starting();
    await cluster.clock.advance(60_000);
    expect(stateOf(copy)).to.equal('starting');
    cluster.network.heal();
    await cluster.clock.until(starting);
    await untilMembers(cluster, 3, primary, replica, copy);
    expect(stateOf(copy)).to.equal('following');
    await cluster.stopAll();
  });

  for (const [what, disk] of [
    ['of its files', COPY],
    ['of the whole machine', {}],
  ] as const) {
    it(`${what}, which took writes beside the original, sets them aside once the two meet`, async () => {
      const { cluster, primary, replica } = await pair();
      const copy = await copyOf(cluster, primary, {}, disk);
      for (const { url } of [primary, replica]) cluster.network.partition(copy.url, url);
      await copy.start();
      await copy.fill(5, 'fake');
      await primary.fill(7, 'true');
      // Also after a restart of both, the copy is the one that gives way.
      await primary.stop();
      await copy.stop();
      await copy.start();
      await cluster.clock.advance(1_000);
      await primary.start();
      await copy.fill(90, 'false');
      await cluster.clock.advance(20_000);
      expect([primary, copy].map(stateOf)).to.deep.equal(['primary', 'primary']);
      if (disk === COPY) cluster.network.heal();
      else {
        // Nothing tells which one is the original: the one that has run for longer stays.
        await copy.stop();
        await copy.start();
        cluster.network.heal();
      }
      await untilMembers(cluster, 3, primary, replica, copy);
      expect([primary, copy].map(stateOf)).to.deep.equal(['primary', 'following']);
      await cluster.clock.untilTrue(() => copy.get('true6') !== undefined);
      expect(copy.get('fake0')).to.equal(undefined);
      const [file] = copy.disk.contents('/data/node/salvage').values();
      const lines = file!
        .toString()
        .split('\n')
        .filter((line) => line.includes('"key"'))
        .map((line) => (JSON.parse(line) as { key: string }).key);
      expect(lines).to.have.length(95).and.include.members(['fake0', 'fake4', 'false0', 'false89']);
      await cluster.stopAll();
    });
  }

  for (const isAlone of [true, false]) {
    it(`of a primary that was moved${isAlone ? '' : ', with replicas,'} stays the primary when the old machine is started again`, async () => {
      const { cluster, primary, replica } = await pair();
      const moved = await copyOf(cluster, primary, {});
      await primary.stop();
      if (isAlone) {
        await replica.stop();
        await moved.start();
        await moved.fill(200, 'later');
      } else {
        await moved.start();
        await moved.fill(1, 'later');
        await cluster.clock.untilTrue(() => replica.get('later0') !== undefined);
      }
      await primary.start();
      await cluster.clock.untilTrue(() => stateOf(primary) === 'following');
      expect(stateOf(moved)).to.equal('primary');
      await cluster.clock.untilTrue(() => primary.get('later0') !== undefined);
      expect(primary.disk.contents('/data/node/salvage').size).to.equal(0);
      await cluster.stopAll();
    });
  }

  it('on two machines that start at the same moment makes one primary', async () => {
    const cluster = new MemoryCluster();
    const backedUp = cluster.machine('original');
    await backedUp.start();
    await backedUp.fill(10);
    await backedUp.stop();
    const image = backedUp.image();
    const peers = ['http://one', 'http://two'];
    const restored = ['one', 'two'].map((name) => cluster.machine(name, { peers }));
    for (const machine of restored) machine.mount(image, { fileMark: machine.name });
    await cluster.clock.until(Promise.all(restored.map((machine) => machine.starting())));
    await untilMembers(cluster, 2, ...restored);
    expect(restored.map(stateOf)).to.have.members(['primary', 'following']);
    await cluster.stopAll();
  });

  it('of the only primary continues as the primary if the original is gone', async () => {
    const { cluster, primary, replica } = await pair();
    const { nodeId } = primary.node;
    const moved = await copyOf(cluster, primary, {});
    await primary.stop();
    await moved.start();
    expect(stateOf(moved)).to.equal('primary');
    expect(moved.node.nodeId).to.equal(nodeId);
    await moved.fill(1, 'more');
    await cluster.clock.untilTrue(() => replica.get('more0') !== undefined);
    await cluster.stopAll();
  });
});

describe('a primary that is started again in its place', () => {
  it('takes writes at once, whether replicas are there or not', async () => {
    const { cluster, primary, replica } = await pair();
    for (const isAlone of [false, true]) {
      if (isAlone) await replica.stop();
      primary.kill();
      const beginMs = cluster.clock.monotonicMs();
      await primary.start();
      expect(stateOf(primary)).to.equal('primary');
      expect(cluster.clock.monotonicMs() - beginMs).to.be.below(50);
    }
    await cluster.stopAll();
  });
});
