import { expect } from 'chai';
import type { NodeOptions } from '../../../lib/node/node-options.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { ArbitratedCluster } from './arbitrated-cluster.ts';

const WAIT_MS_MAX = 20_000;
/** A replica that does not answer costs the primary one request for its state. */
const ONE_REQUEST_MS = 2_000;

describe("a stopping primary's wait for a successor", () => {
  let cluster: ArbitratedCluster;
  let a: Machine;
  let b: Machine;
  let warnings: string[];
  let isDiskHung: boolean;

  beforeEach(async () => {
    cluster = new ArbitratedCluster();
    a = cluster.member('a');
    isDiskHung = false;
    const delay = (): Promise<void> => (isDiskHung ? new Promise(() => {}) : Promise.resolve());
    b = cluster.member('b', { follow: a.url }, { delay });
    warnings = [];
    a.logger = { ...SILENT_LOGGER, warn: (message) => void warnings.push(message) };
    await a.start();
    await b.start();
    await cluster.untilHealed(a, b);
  });

  async function stopReplica(): Promise<void> {
    await b.stop();
    await cluster.until(() => cluster.record.holders.length === 1);
    await cluster.expectWritten(a, 'missed');
  }

  /** Starts the replica on a disk that takes no write, so that it runs, but does not catch up. */
  async function restartStuckReplica(options: Partial<NodeOptions> = {}): Promise<void> {
    await stopReplica();
    await b.start(options);
    isDiskHung = true;
    await cluster.expectWritten(a, 'later');
  }

  async function measureWaitMs(): Promise<number> {
    const startMs = cluster.clock.monotonicMs();
    await cluster.clock.until(a.node.admin.untilSuccessor(WAIT_MS_MAX));
    return cluster.clock.monotonicMs() - startMs;
  }

  it('takes no time if a holder can take over', async () => {
    expect(await measureWaitMs()).to.equal(0);
  });

  it('lasts until a replica that has just started can take over', async () => {
    await stopReplica();
    cluster.network.latencyMs = () => 100;
    await b.start();
    expect(cluster.isHolder(b)).to.equal(false);

    expect(await measureWaitMs()).to.be.within(1, WAIT_MS_MAX / 2);
    await cluster.clock.until(a.node.admin.resign());
    await a.stop();
    await cluster.untilWritesAreBack(b);
    expect(b.get('missed')).to.equal('missed');
  });

  it('ends with a warning if the replica never catches up, and lets writes go on meanwhile', async () => {
    await restartStuckReplica();
    const waited = measureWaitMs();
    await cluster.expectWritten(a, 'meanwhile');
    expect(await waited).to.be.within(WAIT_MS_MAX, WAIT_MS_MAX + ONE_REQUEST_MS);
    expect(warnings.join()).to.include('no replica has caught up in time');
  });

  it('ends when the replica goes down', async () => {
    await restartStuckReplica();
    cluster.clock.setTimer(3_000, () => b.kill());
    expect(await measureWaitMs()).to.be.within(3_000, 3_000 + ONE_REQUEST_MS);
  });

  it('ends before its bound when the replica is cut off', async () => {
    await restartStuckReplica();
    cluster.clock.setTimer(1_000, () => cluster.isolate(b));
    expect(await measureWaitMs()).to.be.within(1_000, WAIT_MS_MAX - ONE_REQUEST_MS);
  });

  it('is short if the replica is down or cut off', async () => {
    await stopReplica();
    expect(await measureWaitMs()).to.be.below(ONE_REQUEST_MS);
    cluster.isolate(b);
    await b.start();
    expect(await measureWaitMs()).to.be.below(ONE_REQUEST_MS);
  });

  for (const options of [{ failoverPriority: 0 }, { neverTakesOver: true }]) {
    it(`is short for a replica with ${JSON.stringify(options)}`, async () => {
      await restartStuckReplica(options);
      expect(await measureWaitMs()).to.be.below(ONE_REQUEST_MS);
    });
  }

  it('takes no time while failover is paused', async () => {
    await cluster.clock.until(a.node.admin.setFailoverPaused(true));
    await restartStuckReplica();
    expect(await measureWaitMs()).to.equal(0);
  });

  it('ends when the arbiter goes down', async () => {
    await restartStuckReplica();
    cluster.arbiter.fault = 'silent';
    expect(await measureWaitMs()).to.be.below(WAIT_MS_MAX);
  });
});
