import { expect } from 'chai';
import type { Machine } from '../../support/memory-cluster.ts';
import { ArbitratedCluster, obstaclesOf } from './arbitrated-cluster.ts';

const SLOW_MS = 4_000;

describe('a pair with a slow arbiter', () => {
  let cluster: ArbitratedCluster;
  let a: Machine;
  let b: Machine;

  beforeEach(async () => {
    ({ cluster, a, b } = await ArbitratedCluster.of(2));
  });

  function slowDown(readMs: number, writeMs: number): void {
    Object.assign(cluster.arbiter, { readMs, writeMs });
  }

  it('fails over in the time of two swaps if only the swaps are slow', async () => {
    cluster.arbiter.writeMs = SLOW_MS;
    a.kill();
    expect(await cluster.untilWritesAreBack(b)).to.be.below(3 * SLOW_MS);
  });

  it('fails over if all calls become slow as the primary dies', async () => {
    slowDown(SLOW_MS, SLOW_MS);
    a.kill();
    await cluster.untilWritesAreBack(b);
    expect(cluster.record.epoch.number).to.equal(2);
  });

  it('finds a failover possible, and fails over in the time of three calls', async () => {
    slowDown(SLOW_MS, SLOW_MS);
    await cluster.clock.advance(3 * SLOW_MS);
    expect([...obstaclesOf(a), ...obstaclesOf(b)]).to.deep.equal([]);
    a.kill();
    expect(await cluster.untilWritesAreBack(b)).to.be.below(3.5 * SLOW_MS);
  });

  it('does not call the new primary unhealthy while it drops the old one from the leader record', async () => {
    slowDown(1_000, 2_000);
    a.kill();
    await cluster.until(() => {
      expect(b.node.report.status().failover!.sickness).to.equal(undefined);
      return cluster.record.holders.length === 1;
    });
  });

  it('goes on after both nodes have restarted', async () => {
    slowDown(SLOW_MS, SLOW_MS);
    for (const machine of [a, b]) machine.kill();
    for (const machine of [a, b]) await machine.start();
    await cluster.clock.untilTrue(() => a.node.report.status().failover!.isPossible, 120_000);
    await cluster.expectWritten(a, 'after');
  });

  it('notices an outage within seconds again, once the arbiter has been fast for a while', async () => {
    const { readMs, writeMs } = cluster.arbiter;
    slowDown(SLOW_MS, SLOW_MS);
    await cluster.clock.advance(3 * SLOW_MS);
    slowDown(readMs, writeMs);
    await cluster.clock.advance(45_000);
    cluster.arbiter.fault = 'silent';
    await cluster.clock.advance(5_500);
    expect(obstaclesOf(b)).to.deep.equal(['arbiter-down']);
  });
});
