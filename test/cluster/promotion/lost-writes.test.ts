import { expect } from 'chai';
import { isShiplogError } from '../../../lib/base/errors.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import type { WriteResult } from '../../../lib/services/write-api.ts';
import { readSalvage } from '../../faults/scenarios/journal.ts';
import { type Machine, MemoryCluster, handlerOf } from '../../support/memory-cluster.ts';
import type { DiskCall } from '../../support/memory-disk.ts';
import {
  promote,
  stateOf,
  threeNodes,
  threeNodesWithData,
  untilEqual,
  untilMembers,
  withNewcomer,
} from './three-nodes.ts';
import { executeSingle } from '../../support/execute.ts';

/**
 * Rare orders of events, each of which once lost a write that a replica had confirmed, or could not be found
 * again.
 */
describe('the acknowledgement of a write by replicas', () => {
  it('survives an old primary that learns late of a withdrawn switchover', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    await cluster.clock.advance(3_000);
    // The handover arrives; what comes after it does not.
    cluster.network.unlisten(a.url);
    cluster.network.listen(a.url, (request) => {
      if (request.target === '/peer/handover') cluster.network.partitionOneWay(a.url, b.url);
      return handlerOf(a.node)(request);
    });
    await cluster.clock.advance(5_000);
    expect((await promote(cluster, b)).type).to.equal('refused');
    cluster.network.partition(a.url, b.url);
    cluster.network.partition(a.url, c.url);
    await cluster.clock.advance(12_000);
    expect(stateOf(a)).to.equal('handed-over');
    expect(await promote(cluster, c)).to.include({ type: 'promoted', kind: 'failover' });
    await cluster.clock.untilTrue(() => b.node.report.status().upstream?.url === c.url);
    await paid(cluster, c);

    cluster.network.join(a.url, b.url);
    await cluster.clock.advance(15_000);
    expect(stateOf(a)).to.not.equal('primary');
    cluster.network.heal();
    await untilEqual(cluster, a, b, c);
    expect(stateOf(c)).to.equal('primary');
    expect(a.get('paid')).to.equal('yes');
    await cluster.stopAll();
  });

  it('is withheld while a replica has voted for an epoch that it has not seen', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    a.crash();
    await cluster.clock.advance(5_000);
    // Nothing of the new epoch comes to c before its primary has lost its power.
    cluster.network.faultOf = ({ to, target }) =>
      to === b.url && target.startsWith('/wal') ? { delayMs: 60_000 } : undefined;
    expect((await promote(cluster, b)).type).to.equal('promoted');
    await cluster.clock.untilTrue(
      () => stateOf(c) === 'following' && c.node.report.status().upstream?.url === b.url,
    );
    b.crash();
    cluster.network.faultOf = () => undefined;
    await c.stop();
    await c.start();
    await a.start();
    await cluster.clock.advance(15_000);
    const outcome = await paid(cluster, a).catch((error: unknown) => error);
    expect(isShiplogError(outcome, 'ack-timeout'), String(outcome)).to.equal(true);

    await b.start();
    await untilEqual(cluster, a, b, c);
    expect(stateOf(b)).to.equal('primary');
    await cluster.clock.untilTrue(() => c.node.report.status().promise === null);
    expect((await readSalvage(a)).flatMap(({ writes }) => writes.map(({ key }) => key))).to.deep.equal([
      'paid',
    ]);
    await cluster.stopAll();
  });

  describe('if an absent replica does not know the new primary', () => {
    it('is withheld until that replica has learned of the new primary', async () => {
      const { cluster, a, b, c } = await withNewcomer();
      expect((await promote(cluster, b)).type).to.equal('promoted');
      await cluster.clock.untilTrue(() => stateOf(a) === 'following');
      const outcome = await paid(cluster, b).catch((error: unknown) => error);
      expect(isShiplogError(outcome, 'ack-timeout'), String(outcome)).to.equal(true);
      await c.start();
      await untilEqual(cluster, a, b, c);
      await paid(cluster, b);
      await cluster.stopAll();
    });

    it('is withheld although the old primary, which took the write, follows the new one', async () => {
      const { cluster, a, b } = await withNewcomer();
      const outcome = paid(cluster, a).catch((error: unknown) => error);
      await cluster.clock.advance(1_000);
      expect((await promote(cluster, b)).type).to.equal('promoted');
      expect(
        isShiplogError(await cluster.clock.until(outcome), 'ack-timeout'),
        String(await outcome),
      ).to.equal(true);
      await cluster.stopAll();
    });
  });

  it('is withheld if a removed node returns and confirms the write before the others know that node', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    await cluster.clock.advance(3_000);
    const { nodeId } = c.node;
    await c.stop();
    // b hears that c was forgotten, and nothing more; what it says does not arrive.
    cluster.network.partitionOneWay(b.url, a.url);
    await cluster.clock.until(a.node.admin.forget(nodeId));
    await cluster.clock.untilTrue(() => b.node.report.status().members.length === 2);
    cluster.network.partition(a.url, b.url);
    cluster.network.partition(c.url, b.url);
    await cluster.clock.advance(15_000);
    await c.start();
    await untilEqual(cluster, a, c);
    const outcome = await paid(cluster, a).catch((error: unknown) => error);
    expect(isShiplogError(outcome, 'ack-timeout'), String(outcome)).to.equal(true);
    cluster.network.heal();
    await untilEqual(cluster, a, b, c);
    await paid(cluster, a);
    await cluster.stopAll();
  });

  it('survives the promotion of a node that voted for the primary but does not list it as a member', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    await cluster.clock.advance(3_000);
    const { nodeId } = b.node;
    await b.stop();
    await cluster.clock.until(a.node.admin.forget(nodeId));
    await cluster.clock.untilTrue(() => c.node.report.status().members.length === 2);
    await cluster.clock.advance(2_000);
    a.crash();
    await cluster.clock.advance(5_000);
    await b.start();
    // Nothing of the new epoch comes to c.
    cluster.network.faultOf = ({ from, to, target }) =>
      from === c.url && to === b.url && target.startsWith('/wal') ? { delayMs: 600_000 } : undefined;
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    // c has promised itself, and hears nothing more.
    cluster.network.partition(b.url, c.url);
    cluster.network.partition(a.url, c.url);
    await a.start();
    await untilEqual(cluster, a, b);
    const outcome = await cluster.clock
      .until(executeSingle(b.node.writes, { kind: 'put', key: 'paid', value: 'yes' }, {}, { ack: 1 }))
      .catch((error: unknown) => error);
    await cluster.clock.advance(15_000);
    expect(await promote(cluster, c), 'whom it is promised to may be the primary').to.include({
      type: 'refused',
    });
    cluster.network.faultOf = () => undefined;
    cluster.network.heal();
    await cluster.clock.advance(60_000);
    expect(
      isShiplogError(outcome, 'ack-timeout') || c.get('paid') === 'yes',
      'an acknowledged write is lost',
    ).to.equal(true);
    await cluster.stopAll();
  });

  it('is withheld by a fenced node that is stopped before its disk has answered', async () => {
    const { cluster, a, log } = await overtakenPrimary();
    log.delayMs = 5_000;
    const late = a.put('late', 'y').then(
      (result) => result,
      (error: unknown) => error,
    );
    await cluster.clock.advance(10);
    cluster.network.heal();
    await cluster.clock.untilTrue(() => stateOf(a) === 'fenced');
    a.node.beginStop();
    const result = await cluster.clock.until(late);
    expect(result, JSON.stringify(result)).to.be.an('error');
    log.delayMs = 0;
    await cluster.stopAll();
  });
});

describe('a write that a fenced primary had accepted', () => {
  for (const alone of [0, 1]) {
    it(`is salvaged although it was still being written, after ${alone} other unreplicated writes`, async () => {
      const { cluster, a, b, c, log } = await overtakenPrimary();
      for (let index = 0; index < alone; index += 1) await cluster.clock.until(a.put(`alone${index}`, 'x'));

      log.delayMs = 1_000;
      a.put('late', 'y').catch(() => {});
      await cluster.clock.advance(10);
      cluster.network.heal();
      await cluster.clock.advance(5_000);
      log.delayMs = 0;
      await untilEqual(cluster, a, b, c);
      const keys = (await readSalvage(a)).flatMap(({ writes }) => writes.map(({ key }) => key));
      expect(keys)
        .to.include('late')
        .and.to.have.lengthOf(1 + alone);
      await cluster.stopAll();
    });
  }
});

describe('a replica that votes while it fetches a snapshot', () => {
  it('takes over nothing that the new primary does not have', async () => {
    const { cluster, b, c } = await promisedInBootstrap();
    await untilEqual(cluster, b, c);
    expect(stateOf(c)).to.equal('following');
    expect(c.get('last')).to.equal(undefined);
    await cluster.stopAll();
  });

  it('follows by itself, also when it was restarted in between', async () => {
    const { cluster, b, c } = await promisedInBootstrap();
    cluster.network.partition(b.url, c.url);
    await cluster.clock.untilTrue(() => stateOf(c) === 'promised');
    await c.stop();
    await c.start();
    cluster.network.heal();
    await cluster.clock.advance(30_000);
    expect(stateOf(c)).to.equal('following');
    await cluster.stopAll();
  });
});

/** `c` fetches a snapshot of `a`, which holds a write more than `b` when that takes its place. */
async function promisedInBootstrap(): Promise<{ cluster: MemoryCluster; b: Machine; c: Machine }> {
  const { cluster, a, b, c } = await threeNodes({
    retention: { bytesMin: 8_000, msMin: 0, bytesMax: 16_000, msMax: 3_600_000 },
  });
  await a.fill(10);
  await untilEqual(cluster, a, b, c);
  await c.stop();
  await a.fill(2_000);
  await cluster.clock.advance(60_000);
  await a.fill(100);
  let isChecking = false;
  // A large one takes its time.
  const newVerifier = c.stores.newVerifier.bind(c.stores);
  c.stores.newVerifier = () => {
    const verifier = newVerifier();
    const verify = async (
      ...args: Parameters<typeof verifier.verify>
    ): ReturnType<typeof verifier.verify> => {
      isChecking = true;
      await sleep(cluster.clock, 20_000);
      return verifier.verify(...args);
    };
    return { verify, close: () => verifier.close() };
  };
  await c.start();
  await cluster.clock.untilTrue(() => isChecking);
  cluster.network.partition(a.url, b.url);
  await cluster.clock.until(a.put('last', 'x'));
  await cluster.clock.advance(500);
  a.crash();
  await cluster.clock.advance(5_000);
  expect((await promote(cluster, b)).type).to.equal('promoted');
  return { cluster, b, c };
}

/**
 * `a` is cut off, still takes writes, and has not heard that `b` is the primary now. Its log can be made
 * slow.
 */
async function overtakenPrimary(): Promise<{
  cluster: MemoryCluster;
  a: Machine;
  b: Machine;
  c: Machine;
  log: { delayMs: number };
}> {
  const cluster = new MemoryCluster();
  const log = { delayMs: 0 };
  const delay = async (call: DiskCall): Promise<void> => {
    if (log.delayMs > 0 && call.path.includes('/wal/') && ['writeAt', 'sync'].includes(call.name)) {
      await sleep(cluster.clock, log.delayMs);
    }
  };
  const a = cluster.machine('a', {}, { delay });
  await a.start();
  const b = cluster.machine('b', { follow: a.url });
  const c = cluster.machine('c', { follow: a.url });
  await Promise.all([b.start(), c.start()]);
  await untilMembers(cluster, 3, a, b, c);
  await a.fill(10);
  await untilEqual(cluster, a, b, c);
  cluster.network.partition(a.url, b.url);
  cluster.network.partition(a.url, c.url);
  await cluster.clock.advance(12_000);
  expect((await promote(cluster, b)).type).to.equal('promoted');
  return { cluster, a, b, c, log };
}

function paid(cluster: MemoryCluster, machine: Machine): Promise<WriteResult> {
  return cluster.clock.until(
    executeSingle(machine.node.writes, { kind: 'put', key: 'paid', value: 'yes' }, {}, { ack: 1 }),
  );
}
