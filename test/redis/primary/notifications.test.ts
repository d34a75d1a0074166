/** What the primary does for keyspace notifications, on a fake clock. */
import { expect } from 'chai';
import { LIMITS } from '../../../lib/base/limits.ts';
import { KEPT_MARKS } from '../../../lib/protocol/operation.ts';
import { OperationCursor } from '../../../lib/protocol/operation-codec.ts';
import type { RequestedOperation } from '../../../lib/protocol/requested-operation.ts';
import { EVENT_FLAGS_SUFFIX } from '../../../lib/protocol/gateway-setting.ts';
import { executeBatch } from '../../../lib/services/write-api.ts';
import { ArbitratedCluster } from '../../cluster/auto-failover/arbitrated-cluster.ts';
import { engineOf } from '../../services/past/undo-pair.ts';
import { executeSingle } from '../../support/execute.ts';
import type { Machine } from '../../support/memory-cluster.ts';

const FILLER_COUNT = 8;

describe('a primary that has taken over', () => {
  let cluster: ArbitratedCluster;
  let primary: Machine;

  const write = (operation: RequestedOperation): Promise<unknown> =>
    cluster.clock.until(executeSingle(primary.node.writes, operation, {}));
  const setFor = (key: string, ttlMs: number): Promise<unknown> =>
    write({ kind: 'timed-put', key, value: '1', expiry: { ttlMs } });

  async function start(flags: string): Promise<void> {
    const pair = await ArbitratedCluster.of(2);
    ({ cluster, a: primary } = pair);
    await write({ kind: 'put', key: `redis/${EVENT_FLAGS_SUFFIX}`, value: flags });
    cluster.isolate(pair.a);
    await cluster.untilWritesAreBack((primary = pair.b));
    await cluster.clock.advance(2_000);
  }
  afterEach(() => cluster.stopAll());

  async function marksOf(key: string): Promise<unknown[]> {
    const marks: unknown[] = [];
    const stop = engineOf(primary).committer.onCommitted(([batch]) => {
      for (const cursor = new OperationCursor(batch!.payload); cursor.next();) marks.push(cursor.requestId);
    });
    await setFor(key, 60_000);
    await write({ kind: 'touch', key, expiry: { ttlMs: 90_000 } });
    await write({ kind: 'increment', key, by: 1n });
    stop();
    return marks;
  }

  it('marks what a put keeps, only under a prefix with notifications', async () => {
    await start('KEA');
    expect(await marksOf('redis/0/k')).to.deep.equal([undefined, KEPT_MARKS.value, KEPT_MARKS.deadline]);
    expect(await marksOf('other/0/k')).to.deep.equal([undefined, undefined, undefined]);
  });

  it('marks nothing in a batch that the marks would push over its size limit', async () => {
    await start('KEA');
    await setFor('redis/0/k', 60_000);
    const sizes: number[] = [];
    engineOf(primary).committer.onCommitted(([batch]) => sizes.push(batch!.payload.length));
    const commit = (fillerBytes: number): Promise<unknown> => {
      const operations: RequestedOperation[] = [
        { kind: 'touch', key: 'redis/0/k', expiry: { ttlMs: 90_000 + fillerBytes } },
      ];
      for (let left = fillerBytes, index = 0; index < FILLER_COUNT; index += 1) {
        const bytes = Math.ceil(left / (FILLER_COUNT - index));
        operations.push({ kind: 'put', key: `filler${index}`, value: 'v'.repeat(bytes) });
        left -= bytes;
      }
      const batch = operations.map((operation) => ({ operation, condition: {} }));
      return cluster.clock.until(executeBatch(primary.node.writes, batch, {}));
    };
    await commit(0);
    await commit(LIMITS.batchBytesMax - sizes[0]! + 1);
    expect(sizes[1]).to.be.within(LIMITS.batchBytesMax - 32, LIMITS.batchBytesMax);
  });

  it('marks nothing while they are off', async () => {
    await start('A');
    expect(await marksOf('redis/0/k')).to.deep.equal([undefined, undefined, undefined]);
  });

  it("tells a gateway's new watch how far it has read in vain, without waiting for a heartbeat", async () => {
    await start('KEA');
    const engine = engineOf(primary);
    const after = engine.history.positionOf(engine.visibleLsn);
    await setFor('other', 60_000);
    const request = { prefixes: ['redis/'], keys: [], start: after, hasValues: true, outlineExcept: 'x' };
    const stop = new AbortController();
    const watch = await cluster.clock.until(primary.node.watches.open(request, stop.signal));
    await cluster.clock.until(watch.next(5_000));
    const events = await cluster.clock.until(watch.next(5_000));
    stop.abort();
    expect(events).to.deep.equal([{ position: { ...after, lsn: after.lsn + 1 }, isCaughtUp: true }]);
  });

  it('deletes an expired key within about 100 ms, whatever its TTL was', async () => {
    await start('Ex');
    for (const ttlMs of [10, 230, 1_370, 9_110, 9_520]) {
      await setFor('redis/0/k', ttlMs);
      await cluster.clock.advance(ttlMs + 130);
      expect(engineOf(primary).table.hasStoredRow('redis/0/k'), `${ttlMs} ms`).to.equal(false);
    }
  });

  it('spares a key whose short TTL was extended', async () => {
    await start('Ex');
    await setFor('redis/0/k', 200);
    await setFor('redis/0/k', 60_000);
    await cluster.clock.advance(1_000);
    expect(primary.node.reads.read('redis/0/k')).to.include({ value: '1' });
  });
});
