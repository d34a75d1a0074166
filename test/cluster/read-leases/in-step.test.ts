import { expect } from 'chai';
import type { NodeOptions } from '../../../lib/node/node-options.ts';
import { LEASE_MS } from '../../../lib/cluster/read-leases/step-lease.ts';
import { promote, promotionEvents } from '../promotion/three-nodes.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import { executeSingle } from '../../support/execute.ts';

const OPTIONS: Partial<NodeOptions> = {
  live: {
    readyLagMs: 5_000,
    forwardTimeoutMs: 5_000,
    queueBytesMax: 1 << 26,
    ackDefault: 'step',
    ackMinimum: 'memory',
  },
};

describe('replicas in step', () => {
  let cluster: MemoryCluster;
  let primary: Machine;
  let replicas: readonly Machine[];

  beforeEach(async () => {
    cluster = new MemoryCluster();
    primary = cluster.machine('primary', OPTIONS);
    await primary.start();
    replicas = ['one', 'two'].map((name) => cluster.machine(name, { ...OPTIONS, follow: primary.url }));
    for (const replica of replicas) await replica.start();
    await untilInStep();
  });
  afterEach(() => cluster.stopAll());

  const untilInStep = (): Promise<void> =>
    cluster.clock.untilTrue(() =>
      [primary, ...replicas].every((machine) => machine.isRunning && machine.node.report.status().inStep),
    );

  /** How long it took, in ms. */
  async function put(value: string): Promise<number> {
    const startMs = cluster.clock.monotonicMs();
    await cluster.clock.until(executeSingle(primary.node.writes, { kind: 'put', key: 'key', value }, {}));
    return cluster.clock.monotonicMs() - startMs;
  }

  it('show each write as soon as it is answered', async () => {
    for (let count = 0; count < 200; count += 1) {
      await put(String(count));
      expect(replicas.map((replica) => replica.get('key'))).to.deep.equal([String(count), String(count)]);
    }
  });

  it('delay writes only until the lease of a partitioned replica expires, and let it rejoin', async () => {
    const [one, two] = replicas as [Machine, Machine];
    cluster.network.partition(primary.url, one.url);
    const tookMs = await put('new');
    expect(tookMs)
      .to.be.greaterThan(0)
      .and.to.be.at.most(2 * LEASE_MS);
    expect(one.node.report.status().inStep).to.equal(false);
    expect(two.get('key')).to.equal('new');
    expect(await put('newer')).to.be.lessThan(LEASE_MS / 4);
    cluster.network.heal();
    await untilInStep();
    expect(one.get('key')).to.equal('newer');
  });

  it('delay a read of a write until every lease holder has applied it', async () => {
    const [one, two] = replicas as [Machine, Machine];
    await put('old');
    cluster.network.partition(primary.url, two.url);
    const writing = put('new');
    await cluster.clock.untilTrue(() => one.get('key') === 'new');
    for (const { node } of [primary, one]) {
      expect(node.step.untilEverywhere(undefined, 'another key')).to.equal(undefined);
      const waiting = node.step.untilEverywhere(node.reads.read('key')!.position.lsn, 'key');
      expect(waiting).to.not.equal(undefined);
      expect(two.node.report.status().inStep).to.equal(true);
      expect(two.get('key')).to.equal('old');
    }
    const shownByAll = [primary, one].map(({ node }) =>
      node.step.untilEverywhere(node.reads.read('key')!.position.lsn, 'key')!,
    );
    await cluster.clock.until(Promise.all(shownByAll));
    expect(two.node.report.status().inStep).to.equal(false);
    await writing;
  });

  it('delay no write when a replica stops, because it releases its lease first', async () => {
    cluster.network.latencyMs = () => 5;
    const { node } = replicas[0]!;
    node.beginStop();
    await cluster.clock.until(node.stop());
    expect(await put('new')).to.be.lessThan(LEASE_MS / 4);
  });

  it('let the primary proceed alone as soon as the last replica stops', async () => {
    for (const replica of replicas) await replica.stop();
    await put('only here');
    expect(primary.node.step.doubt).to.equal('alone');
  });

  it('lose their leases in a suspend, during which only the wall clock advances', async () => {
    cluster.clock.jumpWall(LEASE_MS);
    expect([primary, ...replicas].map(({ node }) => node.step.doubt)).to.deep.equal([
      'alone',
      'behind',
      'behind',
    ]);
    await untilInStep();
  });

  it('exclude a persistently slow replica until it keeps up again', async () => {
    const [slow, quick] = replicas as [Machine, Machine];
    cluster.network.latencyMs = (_from, to) =>
      to === slow.url && cluster.clock.monotonicMs() % 1_500 < 400 ? 400 : 1;
    const longestPutMs = async (duringMs: number): Promise<number> => {
      let longestMs = 0;
      for (
        const endMs = cluster.clock.monotonicMs() + duringMs;
        cluster.clock.monotonicMs() < endMs;
        await cluster.clock.advance(50)
      ) {
        longestMs = Math.max(longestMs, await put('v'));
      }
      return longestMs;
    };
    expect(await longestPutMs(6_000)).to.be.within(200, 2 * LEASE_MS);
    expect(await longestPutMs(20_000)).to.be.below(20);
    expect([slow, quick].map(({ node }) => node.step.doubt)).to.deep.equal(['behind', undefined]);
    cluster.network.latencyMs = () => 1;
    await untilInStep();
  });

  it('confirm the writes that are under way in a switchover', async () => {
    const [target, far] = replicas as [Machine, Machine];
    const writes: Promise<unknown>[] = [];
    // Only the frame of that write is slow.
    const delaysMs = [150];
    cluster.network.latencyMs = (from, to) =>
      writes.length > 0 && from === primary.url && to === far.url ? (delaysMs.pop() ?? 1) : 1;
    cluster.network.faultOf = (exchange) =>
      void (
        exchange.target === '/peer/handover' &&
        writes.push(primary.put('key', 'last').catch((error: unknown) => error))
      );
    expect(await promote(cluster, target)).to.include({ type: 'promoted', kind: 'switchover' });
    expect(await cluster.clock.until(writes[0]!)).to.include({ outcome: 'written', ack: 2 });
  });

  it('have every acknowledged write when the primary dies, and the promotion plan says as of when', async () => {
    await put('answered');
    primary.crash();
    const [first] = await cluster.clock.until(promotionEvents(replicas[0]!));
    expect(first?.type === 'plan' && first.plan.warnings.join()).to.match(
      /acknowledged after \S+Z may be lost/,
    );
    expect(replicas[0]!.get('key')).to.equal('answered');
  });

  it('show the writes that a restarted primary acknowledges', async () => {
    primary.crash({ survives: 'nothing' });
    await primary.start();
    await put('after');
    for (const replica of replicas) {
      if (replica.node.report.status().inStep) expect(replica.get('key')).to.equal('after');
    }
    await untilInStep();
  });
});
