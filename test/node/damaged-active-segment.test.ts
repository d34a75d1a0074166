import { expect } from 'chai';
import { MemoryCluster } from '../support/memory-cluster.ts';

describe('a segment that is written to and can not be read', () => {
  for (const isWriting of [false, true]) {
    it(`sends a replica that needs it to a snapshot where SQLite has it${isWriting ? ', also under steady writes' : ''}`, async () => {
      const cluster = new MemoryCluster();
      let isBad = false;
      const intercept = ({ name, path }: { name: string; path: string }) =>
        isBad && name === 'readAt' && path.endsWith('/00000000000000000001.wal')
          ? ({ kind: 'error', code: 'EIO' } as const)
          : undefined;
      const primary = cluster.machine(
        'primary',
        { segmentBytes: 1 << 20, scrubIntervalMs: 30_000 },
        { intercept },
      );
      await primary.start();
      const replica = cluster.machine('replica', { follow: primary.url });
      await replica.start();
      await cluster.clock.untilTrue(() => replica.node.report.health().ok);
      await replica.stop();
      await primary.fill(200);
      // From here on the newest groups are not in memory any more.
      await primary.stop();
      await primary.start();
      await cluster.clock.advance(5_000);
      isBad = true;
      await replica.start();
      for (let round = 0; round < 400; round += 1) {
        if (isWriting) await primary.fill(1, `more${round}-`);
        await cluster.clock.advance(100);
      }
      expect(primary.node.report.status().state).to.equal('primary');
      expect(replica.get('key199')).to.equal(primary.get('key199'));
      await cluster.stopAll();
    });
  }
});
