import { expect } from 'chai';
import type { Node } from '../../lib/node/node.ts';
import type { TransportHandler } from '../../lib/env/network/transport.ts';
import { rangeOf } from '../../lib/http/answer/json-value.ts';
import { pageKeyOf } from '../../lib/protocol/pages.ts';
import { rejectionOf } from '../env/rejection.ts';
import { MemoryCluster, handlerOf } from '../support/memory-cluster.ts';
import { executeBatch } from '../../lib/services/write-api.ts';
import { executeSingle } from '../support/execute.ts';
import { BINARY } from '../support/binary-values.ts';

/**
 * Followers whose names are in `older` ask for the log as commit 2aab2ed does: they don't say what they know.
 * With `headers`, they state the write level of a later release.
 */
function clusterWith(older: Set<string>, headers: Readonly<Record<string, string>> = {}): MemoryCluster {
  return new MemoryCluster(1, (node: Node): TransportHandler => {
    const handler = handlerOf(node);
    return (request) => {
      const name = new URLSearchParams(request.target.split('?')[1]).get('name');
      return handler(name !== null && older.has(name) ? { ...request, headers } : request);
    };
  });
}

const EXPIRING = { kind: 'put', key: 'session', value: 'ann', expiresAtMs: 4e12 } as const;
const BINARY_PUT = { kind: 'put', key: 'image', value: BINARY } as const;
const PAGE = { kind: 'put', key: pageKeyOf('hash', '0'.repeat(32)), value: 'members' } as const;
const RELEASE_0_16 = { 'shiplog-write-level': '4' };
const RELEASE_0_30 = { 'shiplog-write-level': '7' };

describe('a cluster with members of earlier releases', () => {
  it('takes no page until they are upgraded, and says which one is missing', async () => {
    const older = new Set(['b']);
    const cluster = clusterWith(older, RELEASE_0_30);
    const a = cluster.machine('a');
    await a.start();
    const b = cluster.machine('b', { follow: a.url });
    await b.start();
    await cluster.clock.untilTrue(() => a.node.report.status().members.length === 2);
    const { writes } = a.node;
    const plainSet = (): Promise<unknown> =>
      new Promise((resolve, onFailed) =>
        writes.execute({
          kind: 'plain-set',
          key: rangeOf(PAGE.key),
          value: rangeOf(PAGE.value),
          ttlMs: undefined,
          durability: {},
          listener: { onSynced: resolve, onResult: resolve, onFailed },
        }),
      );
    for (const write of [
      plainSet,
      () => executeSingle(writes, PAGE, {}),
      () => executeSingle(writes, { ...PAGE, kind: 'timed-put', expiry: 'keep' }, {}),
      () => executeBatch(writes, [{ operation: PAGE, condition: {} }]),
    ]) {
      expect(await rejectionOf(cluster.clock.until<unknown>(write()))).to.include({
        code: 'outdated-member',
        message:
          'the member b runs an earlier release, which does not know large collections in pages: upgrade it first',
      });
    }
    expect(a.get(PAGE.key)).to.equal(undefined);
    await cluster.clock.until(a.put('plain', '1'));

    await b.stop();
    older.clear();
    await b.start();
    await cluster.clock.untilTrue(
      () => b.node.report.health().ok && a.node.report.status().followers.some(({ connected }) => connected),
    );
    await cluster.clock.until(executeSingle(writes, PAGE, {}));
    await cluster.clock.untilTrue(() => b.get(PAGE.key) === PAGE.value);
    await cluster.stopAll();
  });

  it('sends an older node away from a replica that has a binary value', async () => {
    const cluster = clusterWith(new Set(['old']), RELEASE_0_16);
    const a = cluster.machine('a');
    await a.start();
    const b = cluster.machine('b', { follow: a.url });
    await b.start();
    await cluster.clock.untilTrue(() => a.node.report.status().members.length === 2);
    const old = cluster.machine('old', { follow: b.url });
    await old.start();
    await cluster.clock.until(a.put('plain', '1'));
    await cluster.clock.untilTrue(() => old.get('plain') === '1');
    await cluster.clock.until(executeSingle(a.node.writes, BINARY_PUT, {}));
    await cluster.clock.untilTrue(
      () => old.node.report.status().upstream?.lastError?.includes('this log has binary values') === true,
    );
    expect(old.get('image')).to.equal(undefined);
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
    await cluster.clock.until(executeSingle(a.node.writes, PAGE, {}));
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
