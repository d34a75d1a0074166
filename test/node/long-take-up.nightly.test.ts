import { expect } from 'chai';
import { DiskFullError } from '../../lib/base/errors.ts';
import { LIMITS } from '../../lib/base/limits.ts';
import { type Machine, MemoryCluster } from '../support/memory-cluster.ts';

const retention = { bytesMin: 0, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 };

describe('a newcomer with more log beside its snapshot than its table may lack at once', () => {
  it('stops while it waits for the table to catch up', async () => {
    const { cluster, newcomer } = await waitingForRoom('primary');
    let isStopped = false;
    void newcomer.stopping().then(() => {
      isStopped = true;
    });
    await cluster.clock.advance(5_000);
    expect(isStopped).to.equal(true);
    await cluster.stopAll();
  });

  for (const upstream of ['primary', 'replica'] as const) {
    it(`finds the log of its ${upstream} when it has taken that up`, async () => {
      const { cluster, primary, newcomer, makeRoom, snapshots } = await waitingForRoom(upstream);
      for (let round = 0; round < 10; round += 1) {
        await primary.fill(100, `later${round}-`);
        await cluster.clock.advance(2_000);
      }
      makeRoom();
      await cluster.clock.untilTrue(
        () => newcomer.node.report.health().ok && newcomer.get('later9-99') !== undefined,
      );
      expect(snapshots(), 'snapshots').to.equal(1);
      await cluster.stopAll();
    });
  }
});

/** It has its snapshot, and the stream that came meanwhile; its table has no disk space for that. */
async function waitingForRoom(upstream: 'primary' | 'replica'): Promise<{
  cluster: MemoryCluster;
  primary: Machine;
  newcomer: Machine;
  makeRoom: () => void;
  snapshots: () => number;
}> {
  const { cluster, ...machines } = await MemoryCluster.pair({ retention });
  const { primary } = machines;
  await primary.fill(10);
  await cluster.clock.advance(2_000);
  const newcomer = cluster.machine('newcomer', { follow: machines[upstream].url, retention });
  let isHeld = true;
  let snapshots = 0;
  cluster.network.faultOf = ({ target, method, from }) => {
    if (from !== newcomer.url || !target.startsWith('/snapshot') || method !== 'GET') return undefined;
    if (isHeld) return { responseBody: { stallAfterBytes: 100 } };
    snapshots += 1;
    return undefined;
  };
  await newcomer.start();
  await cluster.clock.advance(1_000);
  const replayedBytesMax = LIMITS.unappliedBytesMax + LIMITS.groupBytesMax + LIMITS.framePayloadBytesMax;
  await primary.fill(Math.ceil(replayedBytesMax / 1_000_000) + 10, 'large', 1_000_000);
  await cluster.clock.advance(2_000);
  let isFull = true;
  newcomer.stores.wrap = (store) => {
    const apply = store.apply.bind(store);
    store.apply = async (batches) => {
      if (isFull) throw new DiskFullError('no space left');
      await apply(batches);
    };
    return store;
  };
  isHeld = false;
  cluster.network.cut(({ target, from }) => from === newcomer.url && target.startsWith('/snapshot'));
  await cluster.clock.advance(5_000);
  expect(newcomer.node.report.status().state).to.equal('bootstrapping');
  return { cluster, primary, newcomer, makeRoom: () => (isFull = false), snapshots: () => snapshots };
}
