import { expect } from 'chai';
import { sleep } from '../../../lib/env/time/clock.ts';
import { executeSingle } from '../../support/execute.ts';
import { MemoryCluster } from '../../support/memory-cluster.ts';
import type { DiskCall } from '../../support/memory-disk.ts';
import { promote, untilMembers } from './three-nodes.ts';

const SYNC_MS = 400;
const live = {
  readyLagMs: 5_000,
  forwardTimeoutMs: 5_000,
  queueBytesMax: 1 << 26,
  ackDefault: 'step',
  ackMinimum: 'local',
} as const;

describe('a switchover', () => {
  // Expired keys are deleted once a second, so one of these moments meets that.
  for (const startMs of [2_000, 2_250, 2_500, 2_750]) {
    it(`at ${startMs} ms is not disturbed by keys that expire while a slow replica catches up`, async () => {
      const cluster = new MemoryCluster();
      const { clock } = cluster;
      let isSlow = false;
      const diskTaking = (syncMs: number) => ({
        delay: ({ name }: DiskCall) => (isSlow && name === 'sync' ? sleep(clock, syncMs) : Promise.resolve()),
      });
      const a = cluster.machine('a', { live }, diskTaking(SYNC_MS));
      const following = { live, isNewCluster: false, follow: a.url };
      const b = cluster.machine('b', following);
      const c = cluster.machine('c', following, diskTaking(2 * SYNC_MS));
      for (const machine of [a, b, c]) await machine.start();
      await untilMembers(cluster, 3, a, b, c);
      for (let ttlMs = 500; ttlMs < 10_000; ttlMs += 500) {
        const session = { kind: 'timed-put', key: `session${ttlMs}`, value: 'v', expiry: { ttlMs } } as const;
        await clock.until(executeSingle(a.node.writes, session, {}));
      }
      await clock.advance(startMs);

      isSlow = true;
      await clock.until(
        executeSingle(a.node.writes, { kind: 'put', key: 'k', value: 'v' }, {}, { ack: 'local' }),
      );
      expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
      await cluster.stopAll();
    });
  }
});
