import { expect } from 'chai';
import { executeBatch } from '../../lib/services/write-api.ts';
import { ArbitratedCluster } from '../cluster/auto-failover/arbitrated-cluster.ts';
import { TestServer } from '../http/test-server.ts';

const CORE_ONLY = { createExtension: undefined };

describe('nodes that were assembled without Redis support', () => {
  it('replicate writes, serve reads and fail over', async () => {
    const cluster = new ArbitratedCluster();
    const a = cluster.member('a', CORE_ONLY);
    const b = cluster.member('b', { ...CORE_ONLY, follow: a.url });
    for (const machine of [a, b]) expect((await machine.start()).extension).to.equal(undefined);
    await cluster.untilHealed(a, b);

    await cluster.expectWritten(a, 'before');
    const operation = { kind: 'increment', key: 'count', by: 2n } as const;
    await cluster.clock.until(executeBatch(a.node.writes, [{ operation, condition: { ifNoneMatch: '*' } }]));
    expect(b.node.reads.read('count')).to.include({ value: '2' });

    cluster.isolate(a);
    await cluster.untilWritesAreBack(b);
    cluster.heal();
    await cluster.untilHealed(a, b);
    expect(cluster.primaries).to.deep.equal(['b']);
    for (const { node } of [a, b]) {
      const values = ['before', 'count', 'after'].map((key) => node.reads.read(key)?.value);
      expect(values).to.deep.equal(['before', '2', 'after']);
    }
    await cluster.stopAll();
  });

  it("serve the HTTP API, and none of the gateways' routes", async () => {
    const server = await TestServer.start({ node: CORE_ONLY });
    const post = async (path: string, document: unknown): Promise<number> => {
      const headers = { 'Content-Type': 'application/json' };
      return (await server.fetch(path, { method: 'POST', headers, body: JSON.stringify(document) })).status;
    };
    try {
      expect(await post('/set/k', '1')).to.equal(200);
      expect(await post('/batch', { operations: [{ incr: 'k' }] })).to.equal(200);
      expect(await (await server.fetch('/get/k')).text()).to.equal('2');
      expect((await server.fetch('/metrics')).status).to.equal(200);
      for (const path of ['/redis', '/borrow', '/gateways']) expect(await post(path, {}), path).to.equal(404);
    } finally {
      await server.stop();
    }
  });
});
