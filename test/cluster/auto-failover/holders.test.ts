import { expect } from 'chai';
import { LEASE_MS } from '../../../lib/cluster/read-leases/step-lease.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import { executeSingle } from '../../support/execute.ts';
import { ArbitratedCluster, obstaclesOf, reasonsOf, writing } from './arbitrated-cluster.ts';

describe("the holders in the arbiter's record", () => {
  it('have every write before it is acknowledged, and cost no swap while idle', async () => {
    const { cluster, a, b, c } = await ArbitratedCluster.of(3);
    const swapCount = cluster.arbiter.history.length;
    for (let count = 0; count < 20; count += 1) {
      await cluster.expectWritten(a, `key${count}`);
      expect([b.get(`key${count}`), c.get(`key${count}`)]).to.deep.equal([`key${count}`, `key${count}`]);
    }
    await cluster.clock.advance(5_000);
    expect(cluster.arbiter.history).to.have.length(swapCount);
  });

  it('stop reporting a failed takeover once the primary is back and the arbiter takes writes', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    const { sequence } = cluster.record;
    // A primary that can't read the record begins no swap, which it would repeat later.
    cluster.arbiter.faults.set('a', 'silent');
    await cluster.clock.advance(6_000);
    cluster.isolate(a);
    cluster.arbiter.fault = 'swaps-delayed';
    await cluster.until(() => reasonsOf(b).includes('stores nothing'));
    cluster.network.heal();
    await cluster.clock.advance(10_000);
    cluster.heal();
    await cluster.clock.advance(30_000);
    expect(cluster.record.sequence).to.equal(sequence);
    expect(obstaclesOf(b)).to.deep.equal([]);
  });

  it('shrink to the primary if the link is cut, which then is in step by itself', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.network.partition(a.url, b.url);
    const startMs = cluster.clock.monotonicMs();
    expect(await cluster.write(a, 'key')).to.include({ outcome: 'written', ack: 0 });
    expect(cluster.clock.monotonicMs() - startMs).to.be.below(1.1 * LEASE_MS);
    expect(cluster.record.holders).to.deep.equal([a.node.nodeId]);
    expect(a.node.report.status()).to.include({ inStep: true, doubt: null });
    expect(a.node.step.isSure).to.equal(true);
    expect(reasonsOf(a)).to.match(/^b is not in step/);
    expect(await cluster.write(a, 'replicated', 1)).to.equal('ack-timeout');
    await cluster.expectPrimariesToStay('a');
  });

  it('shrink at once when a replica stops cleanly', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    const startMs = cluster.clock.monotonicMs();
    await b.stop();
    await cluster.expectWritten(a, 'key');
    expect(cluster.clock.monotonicMs() - startMs).to.be.below(LEASE_MS / 2);
  });

  it('stay if a replica only connects again', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    const { sequence } = cluster.record;
    cluster.network.cut();
    await cluster.clock.advance(2_000);
    await cluster.untilHealed(a, b);
    expect(cluster.record.sequence).to.equal(sequence);
  });

  it('grow only by a replica that has every acknowledged write', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    await b.stop();
    await a.fill(100);
    cluster.network.latencyMs = () => 20;
    await b.start();
    for (let count = 0; !cluster.isHolder(b); count += 1) {
      await cluster.expectWritten(a, `more${count}`);
      if (cluster.isHolder(b)) expect(b.get(`more${count}`)).to.equal(`more${count}`);
      await cluster.clock.advance(10);
    }
    expect(b.get('key99')).to.be.a('string');
  });

  it('let writes go on while only the arbiter is down', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    const { nonce } = cluster.record;
    cluster.arbiter.fault = 'silent';
    await cluster.expectPrimariesToStay('a');
    await cluster.expectWritten(a, 'key');
    expect([a, b].map(obstaclesOf)).to.deep.equal([['arbiter-down'], ['arbiter-down']]);
    expect([a, b].map(({ node }) => node.step.isSure)).to.deep.equal([true, true]);
    cluster.heal();
    await cluster.untilHealed(a, b);
    expect(cluster.record.nonce).to.equal(nonce);
  });

  describe('with a replica whose disk is slow', () => {
    async function withSlowReplica(): ReturnType<typeof ArbitratedCluster.of> {
      const nodes = await ArbitratedCluster.of(2);
      const { cluster, a, b } = nodes;
      let delayMs = 0;
      b.kill({ delay: ({ path }) => sleep(cluster.clock, path.includes('/wal/') ? delayMs : 0) });
      await b.start();
      await cluster.untilHealed(a, b);
      // The first write begins a segment, which takes many calls of the disk.
      await cluster.expectWritten(a, 'first');
      delayMs = 700;
      return nodes;
    }

    it('shrink, so that writes are fast again', async () => {
      const { cluster, a, b } = await withSlowReplica();
      for (let count = 0; count < 10; count += 1) await cluster.expectWritten(a, `key${count}`);
      expect(cluster.isHolder(b)).to.equal(false);
    });

    it('let writes go on at its pace while the arbiter is down', async () => {
      const { cluster, a } = await withSlowReplica();
      cluster.arbiter.fault = 'silent';
      const startMs = cluster.clock.monotonicMs();
      for (let count = 0; count < 15; count += 1) await cluster.expectWritten(a, `key${count}`);
      expect(cluster.clock.monotonicMs() - startMs).to.be.at.least(15 * 700);
    });
  });

  it('stop writes with a reason while the arbiter and a holder are down', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.arbiter.fault = 'refusing';
    b.kill();
    expect(await cluster.write(a, 'waiting')).to.equal('outcome-unknown');
    const refusal = await executeSingle(a.node.writes, { kind: 'put', key: 'key', value: '' }, {}).catch(
      (error: unknown) => error,
    );
    expect(refusal).to.include({ code: 'too-few-replicas' });
    expect((refusal as Error).message).to.match(/nothing was written.*without b .*refuses connections/);
    cluster.heal();
    await cluster.clock.advance(500);
    await cluster.expectWritten(a, 'key');
  });

  describe('once one of them has stopped confirming grants,', () => {
    async function withSilentHolder(): ReturnType<typeof ArbitratedCluster.of> {
      const nodes = await ArbitratedCluster.of(3);
      nodes.cluster.arbiter.fault = 'silent';
      nodes.cluster.network.partition(nodes.a.url, nodes.b.url);
      await nodes.cluster.clock.advance(2 * LEASE_MS);
      return nodes;
    }

    it('take the primary and the other replica out of step', async () => {
      const { a, c } = await withSilentHolder();
      expect([a, c].map(({ node }) => node.step.doubt)).to.deep.equal(['alone', 'behind']);
    });

    it('hold back a write at ack=local, and an answer that rests on old writes', async () => {
      const { cluster, a } = await withSilentHolder();
      const deleting = executeSingle(a.node.writes, { kind: 'delete', key: 'absent' }, {}).catch(
        (error: unknown) => (error as { code: string }).code,
      );
      const answers = await cluster.clock.until(Promise.all([deleting, writing(a, 'key', 'local')]));
      expect(answers).to.deep.equal(['outcome-unknown', 'outcome-unknown']);
    });
  });

  describe('in doubt', () => {
    it('include a replica whose swap got no answer, until the version has moved', async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(2);
      await b.stop();
      await cluster.expectWritten(a, 'alone');
      cluster.arbiter.fault = 'swaps-delayed';
      await b.start();
      await cluster.until(() => reasonsOf(a).includes('stores nothing'));
      cluster.network.partition(a.url, b.url);
      expect(await cluster.write(a, 'in doubt')).to.equal('outcome-unknown');

      cluster.arbiter.faults.set('a', 'silent');
      cluster.arbiter.deliverDelayedSwaps();
      expect(cluster.isHolder(b)).to.equal(true);
      cluster.arbiter.fault = undefined;
      await cluster.untilWritesAreBack(b);
      expect(b.get('alone')).to.equal('alone');
    });

    it('include all members after a restart, until a swap has succeeded', async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(3);
      await b.stop();
      await cluster.expectWritten(a, 'alone');
      await cluster.clock.advance(500);
      a.kill();
      cluster.arbiter.fault = 'refusing';
      cluster.arbiter.faults.set('a', 'swaps-delayed');
      await a.start();
      expect(await cluster.write(a, 'in doubt')).to.equal('outcome-unknown');
      cluster.heal();
      await cluster.clock.advance(500);
      await cluster.expectWritten(a, 'certain');
    });

    it('let a restarted primary go on without the arbiter if all members follow it', async () => {
      const { cluster, a } = await ArbitratedCluster.of(2);
      cluster.arbiter.fault = 'refusing';
      a.kill();
      await a.start();
      await cluster.expectWritten(a, 'key');
    });
  });

  it('keep an operator from forgetting one of them', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.arbiter.fault = 'refusing';
    b.kill();
    await cluster.clock.settle();
    const refusal = await a.node.admin.forget('b').catch((error: unknown) => error);
    expect((refusal as Error).message).to.match(/may still name b as a holder/);
  });
});
