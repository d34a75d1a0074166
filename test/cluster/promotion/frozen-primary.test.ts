import { expect } from 'chai';

import { isShiplogError } from '../../../lib/base/errors.ts';
import { LIMITS } from '../../../lib/base/limits.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import { forwardBy } from '../../support/forward.ts';
import { type Machine, MemoryCluster, handlerOf } from '../../support/memory-cluster.ts';
import { promote, threeNodes, untilEqual, untilMembers } from './three-nodes.ts';

/** The timeout is so long that it ends no write in these tests. */
const live = {
  readyLagMs: 5_000,
  forwardTimeoutMs: 600_000,
  queueBytesMax: 1 << 26,
  ackDefault: 'local',
  ackMinimum: 'local',
} as const;
const SOON_MS = 2_000;
const LARGE_VALUE = 'v'.repeat(500_000);

/** Forwards a write to `a`. The outcome becomes its status, `local`, or the code of its error. */
function forward(replica: Machine, value: string, headers = {}): { outcome: string } {
  const write = { method: 'POST', target: '/set/key', headers, body: Buffer.from(value) };
  const result = { outcome: 'waiting' };
  forwardBy(replica.node, 'http://a', write).then(
    (answer) => (result.outcome = answer === 'local' ? answer : String(answer.status)),
    (error: unknown) => (result.outcome = isShiplogError(error) ? error.code : String(error)),
  );
  return result;
}

/** Both replicas have an open write channel when the primary `a` freezes. */
async function withFrozenPrimary(): ReturnType<typeof threeNodes> {
  const { cluster, a, b, c } = await threeNodes({ live });
  for (const replica of [b, c]) forward(replica, 'first');
  await cluster.clock.advance(100);
  await untilEqual(cluster, a, b, c);
  cluster.network.freeze(a.url);
  return { cluster, a, b, c };
}

async function promoteAndWait(cluster: MemoryCluster, target: Machine): Promise<void> {
  expect(await promote(cluster, target)).to.include({ type: 'promoted' });
  await cluster.clock.advance(SOON_MS);
}

describe('a write that was forwarded to a frozen primary', () => {
  it('ends as unknown after a failover, on the new primary and on its replica', async () => {
    const { cluster, a, b, c } = await withFrozenPrimary();
    const writes = [b, c].map((node) => forward(node, 'small'));
    await promoteAndWait(cluster, b);
    expect(writes.map(({ outcome }) => outcome)).to.deep.equal(['outcome-unknown', 'outcome-unknown']);
    expect(b.get('key')).to.equal('first');
    a.kill();
    await cluster.stopAll();
  });

  it('ends as unknown if it has arrived in a request of its own', async () => {
    const { cluster, a, b, c } = await threeNodes({ live });
    const stall = { responseBody: { stallAfterBytes: 0 } };
    cluster.network.faultOf = ({ target }) => (target === '/set/key' ? stall : undefined);
    const writes = [b, c].map((node) => forward(node, LARGE_VALUE));
    await cluster.clock.advance(100);
    await untilEqual(cluster, a, b, c);
    cluster.network.freeze(a.url);
    await promoteAndWait(cluster, b);
    expect(writes.map(({ outcome }) => outcome)).to.deep.equal(['outcome-unknown', 'outcome-unknown']);
    a.kill();
    await cluster.stopAll();
  });

  it('goes to the new primary if its request never got a connection', async () => {
    const { cluster, a, b, c } = await withFrozenPrimary();
    const writes = [b, c].map((node) => forward(node, LARGE_VALUE));
    await promoteAndWait(cluster, b);
    expect(writes.map(({ outcome }) => outcome)).to.deep.equal(['local', '200']);
    a.kill();
    await cluster.stopAll();
  });

  it('goes to the new primary if it has an idempotency key', async () => {
    const { cluster, a, b, c } = await withFrozenPrimary();
    const writes = [b, c].map((node) => forward(node, 'small', { 'idempotency-key': node.name }));
    await promoteAndWait(cluster, b);
    expect(writes.map(({ outcome }) => outcome)).to.deep.equal(['local', '200']);
    a.kill();
    await cluster.stopAll();
  });

  it('keeps waiting while no other node is promoted', async () => {
    const { cluster, a, b } = await withFrozenPrimary();
    const write = forward(b, LARGE_VALUE);
    await cluster.clock.advance(2 * LIMITS.peerSilentMs);
    expect(write.outcome).to.equal('waiting');
    cluster.network.thaw(a.url);
    await cluster.clock.untilTrue(() => write.outcome !== 'waiting');
    expect(write.outcome).to.equal('200');
    await cluster.stopAll();
  });
});

describe('a write that was forwarded to a slow primary', () => {
  it('gets its answer after a switchover', async () => {
    const cluster: MemoryCluster = new MemoryCluster(1, (node) => async (request) => {
      const response = await handlerOf(node)(request);
      if (request.target === '/set/key') await sleep(cluster.clock, 5 * SOON_MS);
      return response;
    });
    const a = cluster.machine('a', { live });
    const b = cluster.machine('b', { live, follow: a.url });
    for (const machine of [a, b]) await machine.start();
    await untilMembers(cluster, 2, a, b);
    const write = forward(b, LARGE_VALUE);
    await cluster.clock.advance(100);
    await promoteAndWait(cluster, b);
    await cluster.clock.untilTrue(() => write.outcome !== 'waiting');
    expect(write.outcome).to.equal('200');
    await cluster.stopAll();
  });
});
