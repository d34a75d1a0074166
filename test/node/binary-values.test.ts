import { expect } from 'chai';
import { executeBatch } from '../../lib/services/write-api.ts';
import type { RequestedOperation } from '../../lib/protocol/requested-operation.ts';
import { rejectionOf } from '../env/rejection.ts';
import { BINARY, EVERY_BYTE } from '../support/binary-values.ts';
import { executeSingle } from '../support/execute.ts';
import { MemoryCluster } from '../support/memory-cluster.ts';

describe('a binary value in a cluster', () => {
  let pair: Awaited<ReturnType<typeof MemoryCluster.pair>>;

  beforeEach(async () => {
    pair = await MemoryCluster.pair();
    await write({ kind: 'put', key: 'k', value: EVERY_BYTE });
  });
  afterEach(() => pair.cluster.stopAll());

  function write(operation: RequestedOperation): Promise<unknown> {
    return pair.cluster.clock.until(executeSingle(pair.primary.node.writes, operation, {}, { ack: 1 }));
  }

  it('reaches a replica through the log and through a snapshot, and survives a power cut', async () => {
    const { cluster, primary, replica } = pair;
    await cluster.clock.advance(5_000);
    const late = cluster.machine('late', { follow: primary.url });
    await late.start();
    await cluster.clock.untilTrue(() => late.node.report.health().ok);
    await write({ kind: 'put', key: 'in the log', value: BINARY });
    primary.crash({}, {}, () => 0);
    await primary.start();
    await cluster.clock.advance(5_000);
    for (const { node } of [primary, replica, late]) {
      const values = ['k', 'in the log'].map((key) => node.reads.read(key)?.value);
      expect(values).to.deep.equal([EVERY_BYTE, BINARY]);
    }
  });

  it('stays the same when its key is touched, alone or after a put in the same batch', async () => {
    const { cluster, primary, replica } = pair;
    const expiry = { ttlMs: 60_000 };
    await write({ kind: 'touch', key: 'k', expiry });
    await cluster.clock.until(
      executeBatch(primary.node.writes, [
        { operation: { kind: 'timed-put', key: 'other', value: BINARY, expiry: 'keep' }, condition: {} },
        { operation: { kind: 'touch', key: 'other', expiry }, condition: {} },
      ]),
    );
    await cluster.clock.advance(1_000);
    const rows = ['k', 'other'].map((key) => replica.node.reads.read(key));
    expect(rows.map((row) => [row?.value, typeof row?.expiresAtMs])).to.deep.equal([
      [EVERY_BYTE, 'number'],
      [BINARY, 'number'],
    ]);
  });

  it('is no counter', async () => {
    const error = await rejectionOf(write({ kind: 'increment', key: 'k', by: 1n }));
    expect(error).to.include({ code: 'not-a-number' });
    expect(String(error)).to.contain('the value of "k" is binary, expected a whole number');
  });
});
