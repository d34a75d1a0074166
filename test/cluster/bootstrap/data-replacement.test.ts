import { expect } from 'chai';
import { ShiplogError } from '../../../lib/base/errors.ts';
import { MemoryCluster, handlerOf } from '../../support/memory-cluster.ts';

describe('a node whose data can not be replaced, since the snapshot is of another cluster', () => {
  it('reopens its own data, and can be stopped at any moment while it does (slow)', async () => {
    const undisturbed = await reopen(-1);
    expect(undisturbed.state).to.equal('diverged');
    for (let call = undisturbed.bootstrappingAt + 1; call <= undisturbed.divergedAt; call += 1) {
      const { callsAfterStop, openFiles } = await reopen(call);
      expect({ callsAfterStop, openFiles }, `stopped at disk call ${call}`).to.deep.equal({
        callsAfterStop: 0,
        openFiles: [],
      });
    }
  });
});

/**
 * A replica whose position is gone, and at whose upstream another cluster answers. It is stopped at its disk
 * call `stopAt`.
 */
async function reopen(stopAt: number) {
  const cluster = new MemoryCluster(7);
  const primary = cluster.machine('primary');
  await primary.start();
  let stopping: Promise<number> | undefined;
  const stop = async (): Promise<number> => {
    const { node } = replica;
    node.beginStop();
    await node.stop();
    return replica.disk.callCount;
  };
  const intercept = ({ index }: { readonly index: number }): undefined => {
    if (index === stopAt) stopping = stop();
  };
  const replica = cluster.machine('replica', { follow: primary.url }, { intercept });
  await replica.start();
  await primary.fill(30);
  await cluster.clock.untilTrue(() => replica.get('key29') !== undefined);
  const stranger = cluster.machine('stranger');
  await stranger.start();
  await primary.stop();
  const bootstrappingAt = replica.disk.callCount;
  cluster.network.listen(primary.url, (request) => {
    if (request.target.startsWith('/wal')) throw new ShiplogError('position-gone', 'it is gone');
    if (request.target.startsWith('/peer')) throw new ShiplogError('not-ready', 'not now');
    return handlerOf(stranger.node)(request);
  });
  let divergedAt = 0;
  for (let step = 0; step < 100; step += 1) {
    await cluster.clock.advance(100);
    if (stopping === undefined && divergedAt === 0 && replica.node.report.status().state === 'diverged') {
      divergedAt = replica.disk.callCount;
    }
  }
  const callsAtStop = stopping === undefined ? undefined : await cluster.clock.until(stopping);
  const { callCount, openFiles } = replica.disk;
  return {
    state: stopping === undefined ? replica.node.report.status().state : 'stopped',
    bootstrappingAt,
    divergedAt,
    callsAfterStop: callCount - (callsAtStop ?? callCount),
    openFiles,
  };
}
