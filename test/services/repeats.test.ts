import { expect } from 'chai';
import type { IdempotentRequest } from '../../lib/protocol/idempotency-record.ts';
import type { WriteResult } from '../../lib/services/write-api.ts';
import { type Machine, MemoryCluster } from '../support/memory-cluster.ts';
import { executeSingle } from '../support/execute.ts';

const request = (id: string): IdempotentRequest => ({
  requestId: id.repeat(32),
  fingerprint: '0'.repeat(16),
});

async function lastOf<Item>(items: AsyncIterable<Item>): Promise<Item | undefined> {
  let last: Item | undefined;
  for await (const item of items) last = item;
  return last;
}

describe('a retry with an idempotency key', () => {
  const count = (cluster: MemoryCluster, machine: Machine, id: string): Promise<WriteResult> =>
    cluster.clock.until(
      executeSingle(machine.node.writes, { kind: 'increment', key: 'n', by: 1n }, {}, {}, request(id)),
    );

  it('finds its idempotency record after a restart, and on a new primary that began with a snapshot', async () => {
    const cluster = new MemoryCluster();
    const a = cluster.machine('a');
    await a.start();
    const first = await count(cluster, a, '1');
    await cluster.clock.advance(5_000);
    await a.stop();
    await a.start();
    expect(await count(cluster, a, '1')).to.deep.equal({ ...first, isReplayed: true });
    const b = cluster.machine('b', { follow: a.url });
    await b.start();
    await cluster.clock.untilTrue(
      () => b.get('n') === '1' && a.node.report.status().members.every(({ isSettled }) => isSettled === true),
    );
    const second = await count(cluster, a, '2');
    await cluster.clock.untilTrue(() => b.get('n') === '2');
    expect(
      await cluster.clock.until(
        lastOf(b.node.admin.promote({ force: false, acceptLoss: null, isDryRun: false })),
      ),
    ).to.include({ type: 'promoted' });
    expect(await count(cluster, b, '1')).to.deep.equal({ ...first, isReplayed: true });
    expect(await count(cluster, b, '2')).to.deep.equal({ ...second, isReplayed: true });
    expect(b.get('n')).to.equal('2');
    await cluster.stopAll();
  });
});
