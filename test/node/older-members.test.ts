import { expect } from 'chai';
import type { Node } from '../../lib/node/node.ts';
import type { TransportHandler } from '../../lib/env/network/transport.ts';
import { rejectionOf } from '../env/rejection.ts';
import { MemoryCluster, handlerOf } from '../support/memory-cluster.ts';
import { executeBatch } from '../../lib/data/write-api.ts';
import { executeSingle } from '../support/execute.ts';

/**
 * Followers whose names are in `older` ask for the log as commit 2aab2ed does: they don't say what they know.
 */
function clusterWith(older: Set<string>): MemoryCluster {
  return new MemoryCluster(1, (node: Node): TransportHandler => {
    const handler = handlerOf(node);
    return (request) => {
      const name = new URLSearchParams(request.target.split('?')[1]).get('name');
      return handler(name !== null && older.has(name) ? { ...request, headers: {} } : request);
    };
  });
}

const EXPIRING = { kind: 'put', key: 'session', value: 'ann', expiresAtMs: 4e12 } as const;

describe('a cluster with members of earlier releases', () => {
  it('takes no write that expires until they are upgraded, and says which one is missing', async () => {
    const older = new Set(['b']);
    const cluster = clusterWith(older);
    const a = cluster.machine('a');
    await a.start();
    const b = cluster.machine('b', { follow: a.url });
    await b.start();
    await cluster.clock.untilTrue(() => a.node.report.status().members.length === 2);
    expect(await rejectionOf(cluster.clock.until(executeSingle(a.node.writes, EXPIRING, {})))).to.include({
      code: 'outdated-member',
      message: 'the member b runs an earlier release, which does not know keys that expire: upgrade it first',
    });
    expect(
      await rejectionOf(
        cluster.clock.until(executeBatch(a.node.writes, [{ operation: EXPIRING, condition: {} }])),
      ),
    ).to.include({ code: 'outdated-member' });
    expect(a.get('session')).to.equal(undefined);
    await cluster.clock.until(a.put('plain', '1'));

    await b.stop();
    older.clear();
    await b.start();
    await cluster.clock.untilTrue(
      () => b.node.report.health().ok && a.node.report.status().followers.some(({ connected }) => connected),
    );
    await cluster.clock.until(executeSingle(a.node.writes, EXPIRING, {}));
    await cluster.clock.untilTrue(() => b.get('session') === 'ann');
    await cluster.stopAll();
  });

  it('remembers which writes an absent member supports, also after a restart and on a new primary', async () => {
    const cluster = clusterWith(new Set());
    const a = cluster.machine('a');
    await a.start();
    const b = cluster.machine('b', { follow: a.url });
    await b.start();
    await cluster.clock.untilTrue(
      () =>
        a.node.report.status().members.every(({ isSettled }) => isSettled === true) &&
        a.node.report.status().members.length === 2,
    );
    await b.stop();
    await a.stop();
    await a.start();
    await cluster.clock.until(executeSingle(a.node.writes, EXPIRING, {}));
    await cluster.stopAll();
  });

  it('sends an older node away once the log has such writes, also from a replica', async () => {
    const cluster = clusterWith(new Set(['old']));
    const a = cluster.machine('a');
    await a.start();
    const b = cluster.machine('b', { follow: a.url });
    await b.start();
    await cluster.clock.untilTrue(() => a.node.report.status().members.length === 2);
    // It follows the replica, so that the primary doesn't know of it.
    const old = cluster.machine('old', { follow: b.url });
    await old.start();
    await cluster.clock.until(a.put('plain', '1'));
    await cluster.clock.untilTrue(() => old.get('plain') === '1');
    await cluster.clock.until(executeSingle(a.node.writes, EXPIRING, {}));
    await cluster.clock.untilTrue(() => b.get('session') === 'ann');
    await cluster.clock.untilTrue(
      () =>
        old.node.report
          .status()
          .upstream?.lastError?.includes(
            'this log has keys that expire, which your release does not know',
          ) === true,
    );
    expect(old.get('session')).to.equal(undefined);
    await cluster.stopAll();
  });
});
