import { expect } from 'chai';

import { sleep } from '../../../lib/env/time/clock.ts';
import { PeerCalls } from '../../../lib/cluster/peers/peer-calls.ts';
import { type Machine, clientTransport } from '../../support/memory-cluster.ts';
import type { DiskCall } from '../../support/memory-disk.ts';
import { threeNodes } from './three-nodes.ts';

/**
 * The primary is silent, and the replica `b` is promised to a promotion that `c` has given up.
 * Its search for the primary withdraws that promise, and holds the lock during a write of `writeMs`.
 * @returns how a request for the lock, made during that write, has ended after `waitMs`.
 */
async function requestDuringSearch(writeMs: number, waitMs: number): Promise<string> {
  let isSlow = false;
  let isWriting = false;
  const delay = async ({ path }: DiskCall): Promise<void> => {
    if (!isSlow || !/promise/i.test(path)) return;
    isSlow = false;
    isWriting = true;
    await sleep(cluster.clock, writeMs);
  };
  const { cluster, a, b, c } = await threeNodes({}, { delay });
  const calls = new PeerCalls({ transport: clientTransport(cluster), clock: cluster.clock });
  const ask = ({ url }: Machine, target: string, content: unknown): Promise<unknown> =>
    calls.ask(url, target, content, 600_000);
  cluster.network.freeze(a.url);
  await cluster.clock.advance(20_000);

  const { nodeId, clusterId } = c.node.report.status();
  const epoch = { number: 2, id: 'cd'.repeat(16) };
  const promise = { kind: 'failover', epoch, targetNodeId: nodeId, targetUrl: c.url };
  // A target that had given up a promotion remembers its number: `c` learns it here.
  const otherId = 'ef'.repeat(16);
  const toOther = { ...promise, targetNodeId: otherId };
  await cluster.clock.until(ask(c, '/peer/promise', { clusterId, promise: toOther }));
  await cluster.clock.until(ask(c, '/peer/withdraw', { epoch, nodeId: otherId }));
  await cluster.clock.until(ask(b, '/peer/promise', { clusterId, promise }));
  isSlow = true;
  await cluster.clock.untilTrue(() => isWriting);

  let outcome = 'waiting';
  ask(b, '/peer/withdraw', { epoch, nodeId }).then(
    () => (outcome = 'done'),
    (error: { readonly code: string }) => (outcome = error.code),
  );
  await cluster.clock.advance(waitMs);
  for (const machine of [a, b, c]) machine.kill();
  return outcome;
}

describe('a role change that arrives while the search for the primary holds the lock', () => {
  it('runs when the lock is free, though the search goes on beside a silent primary', async () => {
    expect(await requestDuringSearch(1_000, 2_000)).to.equal('done');
  });

  it('is refused when the lock stays taken', async () => {
    expect(await requestDuringSearch(600_000, 7_000)).to.equal('promotion-under-way');
  });
});
