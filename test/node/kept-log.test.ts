import { expect } from 'chai';
import { LIMITS } from '../../lib/base/limits.ts';
import { promote, threeNodes, untilEqual } from '../cluster/promotion/three-nodes.ts';
import { MemoryCluster } from '../support/memory-cluster.ts';

describe('the log that is kept', () => {
  it('is no longer on a replica than on the primary, and as long where another replica is away', async () => {
    const retention = { bytesMin: 0, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 };
    const { cluster, primary, replica } = await MemoryCluster.pair({ retention });
    const fill = async (prefix: string): Promise<void> => {
      for (let round = 0; round < 5; round += 1) {
        await primary.fill(100, `${prefix}${round}-`);
        await cluster.clock.advance(30_000);
      }
    };
    await fill('both');
    const firstLsns = (): readonly number[] =>
      [primary, replica].map(({ node }) => node.report.status().log.firstLsn);
    expect(Math.min(...firstLsns()), 'nobody needs what both have').to.be.above(300);

    const other = cluster.machine('other', { follow: primary.url, retention });
    await other.start();
    await cluster.clock.untilTrue(
      () => other.node.report.health().ok && replica.node.report.status().members.length === 3,
    );
    await other.stop();
    const awayAfterLsn = primary.node.reads.visiblePosition().lsn;
    await fill('away');
    expect(Math.max(...firstLsns()), 'also where the replica becomes the primary').to.be.at.most(
      awayAfterLsn + 1,
    );
    await cluster.stopAll();
  });

  it('leaves free space on the disk, however long a replica is away', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair({
      retention: { bytesMin: 20_000, msMin: 3_600_000, bytesMax: 1 << 30, msMax: 3_600_000 },
    });
    await primary.fill(10);
    await untilEqual(cluster, primary, replica);
    await replica.stop();
    primary.disk.setCapacity(4_000_000);
    for (let round = 0; round < 15; round += 1) {
      await primary.fill(1_000, 'key', 500);
      await cluster.clock.advance(30_000);
    }
    expect(primary.node.report.status().log.bytes).to.be.within(20_000, 30_000);
    // A snapshot needs more room than this test leaves to the log.
    primary.disk.setCapacity(1 << 30);
    await replica.start();
    await untilEqual(cluster, primary, replica);
    await cluster.stopAll();
  });

  it('outlasts an idle snapshot if the disk has no space for both', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair({
      retention: { bytesMin: 20_000, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 },
    });
    await primary.fill(1_000, 'key', 1_000);
    // Else it gets the small one that the replica had.
    await cluster.clock.advance(6_000);
    const newcomer = cluster.machine('newcomer', { follow: primary.url });
    await newcomer.start();
    await untilEqual(cluster, primary, replica, newcomer);
    await cluster.clock.advance(3_000);
    await newcomer.stop();
    // Enough where the snapshot goes, which takes a million bytes.
    primary.disk.setCapacity(primary.disk.usedBytes + LIMITS.diskFreeBytesMin - 500_000);
    for (let round = 0; round < 5; round += 1) {
      await cluster.clock.advance(12_000);
      await primary.fill(50, 'away', 1_000);
    }
    let snapshots = 0;
    cluster.network.faultOf = ({ target }) => {
      if (target.startsWith('/snapshot')) snapshots += 1;
      return undefined;
    };
    await newcomer.start();
    await untilEqual(cluster, primary, replica, newcomer);
    expect(snapshots, 'snapshots').to.equal(0);
    await cluster.stopAll();
  });

  it('is kept if the free disk space is unknown, and the primary continues', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair({
      retention: { bytesMin: 0, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 },
    });
    await replica.stop();
    // As where somebody has removed the directory of snapshots, to make room.
    primary.disk.freeBytes = () => Promise.reject(new Error('no such file or directory'));
    const { firstLsn } = primary.node.report.status().log;
    for (let round = 0; round < 3; round += 1) {
      await primary.fill(500);
      await cluster.clock.advance(60_000);
    }
    expect(primary.node.report.status()).to.include({ state: 'primary' });
    expect(primary.node.report.status().log.firstLsn).to.equal(firstLsn);
    await cluster.stopAll();
  });

  it('is no longer on a former primary than on the new one', async () => {
    const retention = { bytesMin: 0, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 };
    const { cluster, a, b, c } = await threeNodes({ retention });
    await a.fill(10);
    await untilEqual(cluster, a, b, c);
    await cluster.clock.advance(3_000);
    expect((await promote(cluster, b)).type).to.equal('promoted');
    await untilEqual(cluster, a, b, c);
    for (let round = 0; round < 10; round += 1) {
      await b.fill(100, `r${round}-`);
      await cluster.clock.advance(30_000);
    }
    const firstLsns = [a, b, c].map(({ node }) => node.report.status().log.firstLsn);
    expect(Math.min(...firstLsns), firstLsns.join()).to.be.above(300);
    expect(a.node.report.status().followers, 'who follows the new primary has no lag here').to.deep.equal([]);
    await cluster.stopAll();
  });

  it('is not kept for a node behind a replica that was emptied', async () => {
    const retention = { bytesMin: 0, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 };
    const { cluster, primary, replica } = await MemoryCluster.pair({ retention });
    await primary.fill(100);
    const behind = cluster.machine('behind', { follow: replica.url, retention });
    cluster.network.faultOf = ({ target, method }) =>
      target.startsWith('/snapshot') && method === 'GET'
        ? { responseBody: { stallAfterBytes: 100 } }
        : undefined;
    await behind.start();
    await cluster.clock.advance(5_000);
    behind.kill();
    behind.mount(undefined);
    cluster.network.faultOf = () => undefined;
    await behind.start();
    for (let round = 0; round < 10; round += 1) {
      await primary.fill(100, `r${round}-`);
      await cluster.clock.advance(30_000);
    }
    expect(replica.node.report.status().log.firstLsn).to.be.above(300);
    await cluster.stopAll();
  });

  it('is there for a replica behind a replica that was away', async () => {
    const retention = { bytesMin: 0, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 };
    const { cluster, primary, replica } = await MemoryCluster.pair({ retention });
    const behind = cluster.machine('behind', { follow: replica.url, retention });
    await behind.start();
    await primary.fill(100);
    await untilEqual(cluster, primary, replica, behind);
    await cluster.clock.advance(3_000);
    await behind.stop();
    for (let round = 0; round < 5; round += 1) {
      await primary.fill(100, `r${round}-`);
      await cluster.clock.advance(30_000);
    }
    let snapshots = 0;
    cluster.network.faultOf = ({ target }) => {
      if (target.startsWith('/snapshot')) snapshots += 1;
      return undefined;
    };
    await behind.start();
    await untilEqual(cluster, primary, replica, behind);
    expect(snapshots, 'snapshots').to.equal(0);
    await cluster.stopAll();
  });

  it('is there for a replica that was away while its primary started (slow)', async () => {
    const retention = { bytesMin: 0, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 };
    const { cluster, primary, replica } = await MemoryCluster.pair({
      retention,
      checkpointOperations: 1_000,
      checkpointIntervalMs: 3_600_000,
    });
    await primary.fill(100);
    await untilEqual(cluster, primary, replica);
    const awayAfterLsn = primary.node.reads.visiblePosition().lsn;
    await replica.stop();
    // More than the store may lack at once: the start waits for it, and it makes checkpoints meanwhile.
    await primary.fill(100, 'away', 1_000_000);
    primary.crash({}, {}, () => 0);
    await primary.start({ checkpointOperations: 5 });
    expect(primary.node.report.status().log.firstLsn).to.be.at.most(awayAfterLsn + 1);
    await cluster.stopAll();
  });

  it('is there for a replica that was away for a minute, although the clock was set', async () => {
    const retention = { bytesMin: 0, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 };
    const { cluster, primary, replica } = await MemoryCluster.pair({ retention });
    await primary.fill(100);
    await untilEqual(cluster, primary, replica);
    const awayAfterLsn = primary.node.reads.visiblePosition().lsn;
    await replica.stop();
    await primary.fill(500, 'away');
    cluster.clock.jumpWall(24 * 3_600_000);
    await cluster.clock.advance(60_000);
    expect(primary.node.report.status().log.firstLsn).to.be.at.most(awayAfterLsn + 1);
    await cluster.stopAll();
  });
});
