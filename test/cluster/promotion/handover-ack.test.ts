import { expect } from 'chai';
import { isShiplogError } from '../../../lib/base/errors.ts';
import { MemoryCluster } from '../../support/memory-cluster.ts';
import { promote, stateOf, untilEqual, untilMembers, withNewcomer } from './three-nodes.ts';
import { executeSingle } from '../../support/execute.ts';

describe('a write that waits for replicas during a switchover', () => {
  it('is not acknowledged by a newcomer that hands back, or survives', async () => {
    const { cluster, a, b, c } = await withNewcomer();
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    await cluster.clock.untilTrue(() => stateOf(a) === 'following');
    await cluster.clock.advance(2_000);
    const outcome = executeSingle(
      b.node.writes,
      { kind: 'put', key: 'paid', value: 'yes' },
      {},
      { ack: 1, timeoutMs: 20_000 },
    ).catch((error: unknown) => error);
    await cluster.clock.advance(1_000);
    expect(await promote(cluster, a)).to.include({ type: 'promoted', kind: 'switchover' });
    const result = await cluster.clock.until(outcome);
    await untilEqual(cluster, a, b);
    a.crash();
    b.crash();
    await c.start();
    await cluster.clock.advance(15_000);
    const promoted = await promote(cluster, c);
    const isLost = promoted.type === 'promoted' && c.get('paid') === undefined;
    await cluster.stopAll();
    expect(isShiplogError(result, 'ack-timeout') || !isLost, 'an acknowledged write is lost').to.equal(true);
  });

  it('is not acknowledged by an emptied node that takes over, or survives its old disk', async () => {
    const { cluster, primary: a, replica: b } = await MemoryCluster.pair();
    await a.fill(10);
    await untilEqual(cluster, a, b);
    await cluster.clock.advance(3_000);
    await b.stop();
    const old = b.image();
    b.mount(undefined);
    await b.start();
    await cluster.clock.advance(5_000);
    const outcome = executeSingle(
      a.node.writes,
      { kind: 'put', key: 'paid', value: 'yes' },
      {},
      { ack: 1, timeoutMs: 20_000 },
    ).catch((error: unknown) => error);
    await cluster.clock.advance(1_000);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    const result = await cluster.clock.until(outcome);
    await untilEqual(cluster, a, b);
    // The new disk is lost with its node; a can't be reached for a while.
    b.crash();
    a.crash();
    b.mount(old);
    await b.start();
    await cluster.clock.advance(15_000);
    const promoted = await promote(cluster, b);
    const isLost = promoted.type === 'promoted' && b.get('paid') === undefined;
    await cluster.stopAll();
    expect(isShiplogError(result, 'ack-timeout') || !isLost, 'an acknowledged write is lost').to.equal(true);
  });

  it('is not acknowledged by an emptied node that has the address of a known one', async () => {
    const { cluster, a, b, c } = await withNewcomer();
    const outcome = executeSingle(
      a.node.writes,
      { kind: 'put', key: 'paid', value: 'yes' },
      {},
      { ack: 1, timeoutMs: 60_000 },
    ).catch((error: unknown) => error);
    await cluster.clock.advance(1_000);
    // It hands over, and hears only of the promotion after that.
    let isHandedOver = false;
    cluster.network.faultOf = ({ from, to, target }) => {
      isHandedOver ||= target === '/peer/handover';
      return isHandedOver && target === '/peer/state' && (from === a.url || to === a.url)
        ? { refuse: true }
        : undefined;
    };
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    c.mount(undefined);
    await c.start({ follow: b.url });
    await untilMembers(cluster, 4, b, c);
    expect(await promote(cluster, c)).to.include({ type: 'promoted', kind: 'switchover' });
    expect(stateOf(a)).to.equal('handed-over');
    cluster.network.faultOf = () => undefined;
    // What c was knows neither b nor what c is now: with its old disk it could be promoted.
    const result = await cluster.clock.until(outcome);
    expect(isShiplogError(result, 'ack-timeout'), JSON.stringify(result)).to.equal(true);
    await cluster.stopAll();
  });

  it('is not acknowledged by a fenced node, also where all others were forgotten', async () => {
    const { cluster, primary: a, replica: b } = await MemoryCluster.pair();
    await a.fill(10);
    await untilEqual(cluster, a, b);
    await cluster.clock.advance(3_000);
    cluster.network.partition(a.url, b.url);
    await cluster.clock.advance(15_000);
    const outcome = executeSingle(
      a.node.writes,
      { kind: 'put', key: 'paid', value: 'yes' },
      {},
      { ack: 'all', timeoutMs: 60_000 },
    ).catch((error: unknown) => error);
    await cluster.clock.advance(1_000);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    await a.node.admin.forget('replica');
    cluster.network.heal();
    const result = await cluster.clock.until(outcome);
    expect(isShiplogError(result, 'outcome-unknown'), JSON.stringify(result)).to.equal(true);
    await untilEqual(cluster, a, b);
    await cluster.stopAll();
  });
});
