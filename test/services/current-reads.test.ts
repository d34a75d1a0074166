import { expect } from 'chai';
import { restore, stub } from 'sinon';
import { StepPace } from '../../lib/cluster/read-leases/step-pace.ts';
import { untilBackupShown } from '../../lib/http/data/until-shown.ts';
import type { LiveNodeOptions } from '../../lib/node/live-options.ts';
import { ACCEPTS_STALE } from '../../lib/protocol/read-level.ts';
import { FILLS_PATH } from '../../lib/services/position-questions.ts';
import { ArbitratedCluster } from '../cluster/auto-failover/arbitrated-cluster.ts';
import { promote } from '../cluster/promotion/three-nodes.ts';
import { StampedCalls, requestOf } from '../faults/simulation/stamped-calls.ts';
import { executeSingle } from '../support/execute.ts';
import { type Machine, MemoryCluster } from '../support/memory-cluster.ts';

const STEP = {
  readyLagMs: 5_000,
  forwardTimeoutMs: 5_000,
  queueBytesMax: 1 << 26,
  ackDefault: 'step',
  ackMinimum: 'memory',
} as const;
const READ_CALLS = ['get', 'mget', 'list', 'export', 'watch'] as const;

describe('a plain read', () => {
  let cluster: MemoryCluster;

  /** Resolves with the number that the key holds, or with the text of the refusal. */
  function reading(
    { node }: Machine,
    {
      call = 'get',
      acceptsStale = false,
    }: { call?: (typeof READ_CALLS)[number]; acceptsStale?: boolean } = {},
  ): Promise<number | string> {
    const calls = new StampedCalls(node, cluster.clock, { acceptsStale });
    return calls[call]('price').then(({ value }) => value, String);
  }

  function read(...given: Parameters<typeof reading>): Promise<number | string> {
    return cluster.clock.until(reading(...given));
  }

  async function durationMs(work: () => Promise<unknown>): Promise<number> {
    const beganMs = cluster.clock.monotonicMs();
    await work();
    return cluster.clock.monotonicMs() - beganMs;
  }

  function write({ node }: Machine, price: number): Promise<unknown> {
    return cluster.clock.until(new StampedCalls(node, cluster.clock).set('price', price));
  }

  describe('in a pair without an arbiter, whose link has broken,', () => {
    let primary: Machine;
    let replica: Machine;

    async function breakLink(ofPrimary: Partial<LiveNodeOptions> = {}, ofReplica = ofPrimary): Promise<void> {
      cluster = new MemoryCluster();
      primary = cluster.machine('primary', { live: { ...STEP, ...ofPrimary } });
      replica = cluster.machine('replica', { live: { ...STEP, ...ofReplica }, follow: primary.url });
      await primary.start();
      await replica.start();
      await cluster.clock.advance(3_000);
      await write(primary, 10);
      await cluster.clock.advance(10);
      cluster.network.partition(primary.url, replica.url);
      await cluster.clock.advance(1_000);
      const put = { kind: 'put', key: 'price', value: '25' } as const;
      await cluster.clock.until(executeSingle(primary.node.writes, put, {}, { ack: 'local' }));
    }

    for (const call of READ_CALLS) {
      it(`fails on the replica, and says how to go on (${call})`, async () => {
        await breakLink();
        expect(await read(replica, { call })).to.match(/may have old data.*bin\/promote.*read=any/);
        expect(await read(replica, { call, acceptsStale: true })).to.equal(10);
      });
    }

    it('works on the primary', async () => {
      await breakLink();
      expect(await read(primary)).to.equal(25);
    });

    it('waits for the link to come back', async () => {
      await breakLink();
      const waiting = reading(replica);
      await cluster.clock.advance(500);
      cluster.network.heal();
      expect(await cluster.clock.until(waiting)).to.equal(25);
    });

    it('fails sooner once the outage has outlasted its wait', async () => {
      await breakLink();
      expect(await durationMs(() => read(replica))).to.be.within(3_000, 5_000);
      expect(await durationMs(() => read(replica))).to.be.within(500, 600);
    });

    it('fails on the replica at an ack level above step', async () => {
      await breakLink({ ackDefault: 1 });
      expect(await read(replica)).to.include('not-in-step');
    });

    it('gets old data with readDefault any', async () => {
      await breakLink({ readDefault: 'any' });
      expect(await read(replica)).to.equal(10);
    });

    it('gets old data if the cluster has chosen ackDefault local', async () => {
      await breakLink({ ackDefault: 'local' });
      expect(await read(replica)).to.equal(10);
    });

    it('gets old data if only the primary has chosen ackDefault local', async () => {
      await breakLink({ ackDefault: 'local' }, {});
      expect(await read(replica)).to.equal(10);
      expect(replica.node.report.status()).to.include({ doubt: null, readDefault: 'any' });
    });
  });

  describe('that makes a backup, on a primary that is alone and has no arbiter,', () => {
    let a: Machine;
    let b: Machine;

    beforeEach(async () => {
      cluster = new MemoryCluster();
      a = cluster.machine('a', { live: STEP });
      b = cluster.machine('b', { live: STEP, follow: a.url });
      await a.start();
      await b.start();
      await cluster.clock.advance(3_000);
      await write(a, 10);
    });

    /** Resolves with the number that a backup would hold, or with the text of the refusal. */
    function backingUp(machine: Machine, headers = {}): Promise<number | string> {
      const request = requestOf('GET', '/export', headers);
      const shown = untilBackupShown(request, machine.node, '', request.head.parameters);
      return shown.then(() => Number(machine.get('price')), String);
    }

    async function backUp(machine: Machine): Promise<number | string> {
      await cluster.clock.advance(3_000);
      const { doubt, mayBeDeposed } = machine.node.report.status();
      const outcome = await cluster.clock.until(backingUp(machine));
      expect([doubt, mayBeDeposed]).to.deep.equal(['alone', typeof outcome === 'string']);
      return outcome;
    }

    it('fails if the replica is cut off, unless it accepts old data', async () => {
      cluster.network.partition(a.url, b.url);
      expect(await backUp(a)).to.match(/hears of no replica.*--allow-stale/);
      expect(await backingUp(a, ACCEPTS_STALE)).to.equal(10);
    });

    it('fails after a restart of the primary', async () => {
      await b.stop();
      await a.stop();
      await a.start();
      expect(await backUp(a)).to.include('hears of no replica');
    });

    it('waits for the replica to come back', async () => {
      b.kill();
      await cluster.clock.advance(3_000);
      const waiting = backingUp(a);
      await b.start();
      expect(await cluster.clock.until(waiting)).to.equal(10);
    });

    it('goes on if the replica was stopped cleanly', async () => {
      await b.stop();
      expect(await backUp(a)).to.equal(10);
    });

    it('fails if that replica has come back, and crashed', async () => {
      await b.stop();
      await b.start();
      await cluster.clock.advance(3_000);
      b.kill();
      expect(await backUp(a)).to.include('hears of no replica');
    });

    it('goes on if the replica is connected, but too slow for a lease', async () => {
      stub(StepPace.prototype, 'allows').returns(false);
      try {
        expect(await backUp(a)).to.equal(10);
      } finally {
        restore();
      }
    });

    it('goes on if the node has just replaced a dead primary', async () => {
      await b.stop();
      await b.start();
      await cluster.clock.advance(3_000);
      a.kill();
      await cluster.clock.advance(1_000);
      expect(await promote(cluster, b)).to.include({ type: 'promoted' });
      expect(await backUp(b)).to.equal(10);
    });

    it('goes on once the crashed replica is forgotten', async () => {
      b.kill();
      await cluster.clock.advance(15_000);
      await cluster.clock.until(a.node.admin.forget('b'));
      expect(await cluster.clock.until(backingUp(a))).to.equal(10);
    });
  });

  describe('in a pair with an arbiter', () => {
    let pair: ArbitratedCluster;
    let a: Machine;
    let b: Machine;

    beforeEach(async () => {
      ({ cluster: pair, a, b } = await ArbitratedCluster.of(2));
      cluster = pair;
      await write(a, 10);
    });

    it('does not wait on a node in step', async () => {
      expect(await durationMs(async () => expect(await read(b)).to.equal(10))).to.equal(0);
    });

    it('outlasts an automatic failover', async () => {
      a.losePower();
      await pair.until(() => !b.node.step.isInStep);
      expect(await read(b)).to.equal(10);
      expect(pair.primaries).to.deep.equal(['b']);
    });

    it('has the primary remove a dead holder at once', async () => {
      b.losePower();
      await pair.until(() => !a.node.step.isInStep);
      expect(await durationMs(async () => expect(await read(a)).to.equal(10))).to.be.below(500);
    });

    it('fails on a primary that has been replaced without its knowledge', async () => {
      pair.isolate(a);
      await pair.untilWritesAreBack(b);
      await write(b, 25);
      expect(await read(a)).to.match(/still the primary.*read=any/);
      expect(await read(a, { acceptsStale: true })).to.equal(10);
    });
  });

  describe('on a replica that follows another replica', () => {
    let pair: ArbitratedCluster;
    let a: Machine;
    let b: Machine;
    let chained: Machine;

    beforeEach(async () => {
      ({ cluster: pair, a, b } = await ArbitratedCluster.of(2));
      cluster = pair;
      chained = pair.member('chained', { follow: b.url });
      await chained.start();
      await cluster.clock.advance(3_000);
      await write(a, 10);
      expect(chained.node.step.isInStep).to.equal(false);
    });

    for (const call of READ_CALLS) {
      it(`waits for an acknowledged write that is on its way (${call})`, async () => {
        cluster.network.partition(b.url, chained.url);
        await write(a, 25);
        const waiting = reading(chained, { call });
        await cluster.clock.advance(300);
        cluster.network.heal();
        expect(await cluster.clock.until(waiting)).to.equal(25);
      });
    }

    it('carries no warning', async () => {
      const answer = await cluster.clock.until(new StampedCalls(chained.node, cluster.clock).get('price'));
      expect(answer).to.include({ value: 10, stamp: undefined });
    });

    it('takes no answer that the primary gave before the read began', async () => {
      expect(await read(chained)).to.equal(10);
      cluster.network.partition(b.url, chained.url);
      await write(a, 25);
      expect(await read(chained)).to.include('may have old data');
    });
  });

  describe('on a replica that is not in step, in a cluster of three,', () => {
    let trio: ArbitratedCluster;
    let a: Machine;
    let b: Machine;
    let c: Machine;

    beforeEach(async () => {
      ({ cluster: trio, a, b, c } = await ArbitratedCluster.of(3));
      cluster = trio;
      await write(a, 10);
    });

    describe('which gets a further write while the answer of its upstream is on its way,', () => {
      let chained: Machine;
      let waiting: Promise<number | string>;

      beforeEach(async () => {
        chained = trio.member('chained', { follow: c.url });
        await chained.start();
        await cluster.clock.advance(3_000);
        const arrival = Promise.withResolvers<void>();
        const { peers } = c.node;
        const servePeer = peers.servePeer.bind(peers);
        stub(peers, 'servePeer').callsFake(async (request) => {
          const answer = await servePeer(request);
          if (request.target === FILLS_PATH) await arrival.promise;
          return answer;
        });
        waiting = reading(chained);
        await cluster.clock.advance(20);
        cluster.network.partition(a.url, b.url);
        new StampedCalls(a.node, cluster.clock).set('price', 25).catch(() => {});
        await trio.until(() => chained.get('price') === '25');
        arrival.resolve();
      });

      it('shows that write only once no node in step lacks it', async () => {
        expect([b.node.step.isInStep, b.get('price')]).to.deep.equal([true, '10']);
        expect(await cluster.clock.until(waiting)).to.equal(25);
        expect(b.node.step.isInStep).to.equal(false);
      });

      it('never shows that write if a failover discards it', async () => {
        trio.arbiter.faults.set(a.name, 'silent');
        await cluster.clock.advance(20);
        a.losePower();
        c.losePower();
        await trio.untilWritesAreBack(b);
        expect(await cluster.clock.until(waiting)).to.match(/not-ready|not-in-step/);
      });
    });

    it('does not trust a primary that has been replaced', async () => {
      for (const machine of [a, c]) {
        cluster.network.partition(machine.url, b.url);
        trio.arbiter.faults.set(machine.name, 'silent');
      }
      await trio.untilWritesAreBack(b);
      await write(b, 25);
      expect(c.node.report.status().upstream).to.include({ connected: true, url: a.url });
      expect(await read(c)).to.include('may have old data');
    });
  });
});
