import { expect } from 'chai';
import { LIMITS } from '../../lib/base/limits.ts';
import { executeBatch } from '../../lib/services/write-api.ts';
import type { UsageDocument } from '../../lib/protocol/usage-document.ts';
import { put } from '../support/log-writer.ts';
import { type Machine, MemoryCluster } from '../support/memory-cluster.ts';

describe('the usage of a prefix', () => {
  let cluster: MemoryCluster;
  let primary: Machine;
  const measure = (signal = new AbortController().signal): Promise<UsageDocument> =>
    primary.node.reads.measureUsage({ prefix: '', delimiter: '/', limit: 2 }, signal);

  before(async () => {
    ({ cluster, primary } = await MemoryCluster.pair());
    const numbers = Array.from({ length: 1_000 }, (_, index) => 1_000 + index);
    const puts = [
      ...numbers.flatMap((number) => [put(`${number}/`, ''), put(`m/${number}`, '')]),
      put('z/', 'x'.repeat(98)),
      put('top', ''),
    ];
    await cluster.clock.until(
      executeBatch(
        primary.node.writes,
        puts.map((operation) => ({ operation, condition: {} })),
      ),
    );
  });
  after(() => cluster.stopAll());

  it('joins a folder across slices, and sums up all but the largest folders', async () => {
    const { folders, otherFolders, direct, total, largestKeys } = await cluster.clock.until(measure());
    expect(folders.map(({ prefix, keys, bytes }) => [prefix, keys, bytes])).to.deep.equal([
      ['m/', 1_000, 6_000],
      ['z/', 1, 100],
    ]);
    expect(otherFolders).to.include({ count: 1_000, keys: 1_000, bytes: 5_000 });
    expect(direct).to.include({ keys: 1, bytes: 3 });
    expect(total).to.include({ keys: 2_002, bytes: 11_103 });
    expect(largestKeys.map(({ bytes }) => bytes)).to.deep.equal([100, 6, 6, 6, 6, 6, 6, 6, 6, 6]);
  });

  it('is refused while too many scans run, which end when their clients leave', async () => {
    const leaving = new AbortController();
    const scans = Array.from({ length: LIMITS.usageScansMax }, () =>
      measure(leaving.signal).catch((error: unknown) => error),
    );
    await cluster.clock.until(measure().catch((error: unknown) => leaving.abort(error)));
    expect(leaving.signal.reason).to.include({ code: 'overloaded' });
    for (const scan of scans) expect(await cluster.clock.until(scan)).to.equal(leaving.signal.reason);
    expect((await cluster.clock.until(measure())).total.keys).to.equal(2_002);
  });
});
