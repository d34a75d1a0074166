import { expect } from 'chai';
import { LIMITS } from '../../../lib/base/limits.ts';
import type { NodeOptions } from '../../../lib/node/node-options.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { ArbitratedCluster, writing } from './arbitrated-cluster.ts';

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

describe('a stopping primary whose holder stalls', () => {
  let cluster: ArbitratedCluster;
  let a: Machine;
  let b: Machine;
  let c: Machine;

  async function waitAndResign(): Promise<void> {
    await a.node.admin.untilSuccessor(LIMITS.successorWaitUnderSystemdMs);
    await a.node.admin.resign();
  }

  for (const [when, stalledMs] of [
    ['as the stop begins', 0],
    ['a second before the stop', 1_000],
  ] as const) {
    it(`leaves it able to take over, if it stalls ${when}`, async () => {
      ({ cluster, a, b } = await ArbitratedCluster.of(2));
      await cluster.expectWritten(a, 'before');
      cluster.isolate(b);
      await cluster.clock.advance(stalledMs);
      const resigned = waitAndResign();
      const write = writing(a, 'meanwhile');
      await cluster.clock.until(resigned);
      await a.stop();
      expect(await cluster.clock.until(write)).to.equal('ack-timeout');
      cluster.heal();
      await cluster.untilWritesAreBack(b);
      expect(b.get('before')).to.equal('before');
    });
  }

  it('lets a write wait, and hands over if the stall ends in time', async () => {
    ({ cluster, a, b } = await ArbitratedCluster.of(2));
    cluster.isolate(b);
    await cluster.clock.advance(1_000);
    const resigned = waitAndResign();
    cluster.clock.setTimer(3_000, () => cluster.network.heal());
    await cluster.expectWritten(a, 'meanwhile');
    expect(b.get('meanwhile')).to.equal('meanwhile');
    cluster.heal();
    await cluster.clock.until(resigned);
    expect(cluster.primaries).to.deep.equal(['b']);
  });

  it('does not use up its long wait on a holder whose disk hangs, because no write succeeds meanwhile', async () => {
    let isDiskHung = false;
    const delay = (): Promise<void> => (isDiskHung ? new Promise(() => {}) : Promise.resolve());
    cluster = new ArbitratedCluster();
    a = cluster.member('a');
    b = cluster.member('b', { follow: a.url }, { delay });
    for (const machine of [a, b]) await machine.start();
    await cluster.untilHealed(a, b);
    await cluster.clock.until(a.node.admin.untilSuccessor(0));
    isDiskHung = true;
    await cluster.write(a, 'stuck');
    const startMs = cluster.clock.monotonicMs();
    await cluster.clock.until(waitAndResign());
    expect(cluster.clock.monotonicMs() - startMs).to.be.below(LIMITS.successorWaitMs);
    expect(cluster.isHolder(b)).to.equal(true);
  });

  it('drops it if another holder can take over', async () => {
    ({ cluster, a, b, c } = await ArbitratedCluster.of(3));
    await cluster.clock.until(a.node.admin.untilSuccessor(0));
    cluster.isolate(b);
    await cluster.expectWritten(a, 'meanwhile');
    expect([b, c].map((machine) => cluster.isHolder(machine))).to.deep.equal([false, true]);
  });

  it('drops it if it would not take over anyway', async () => {
    ({ cluster, a, b } = await ArbitratedCluster.of(2));
    await cluster.clock.until(b.node.admin.resign());
    await cluster.until(() => a.node.report.status().failover!.successorId === undefined);
    await cluster.clock.until(a.node.admin.untilSuccessor(0));
    cluster.isolate(b);
    await cluster.expectWritten(a, 'meanwhile');
  });
});
