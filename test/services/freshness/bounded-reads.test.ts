import { expect } from 'chai';
import { type SinonSpy, restore, spy, stub } from 'sinon';
import { FILLS_PATH } from '../../../lib/services/position-questions.ts';
import { instantOf } from '../../../lib/env/time/instant.ts';
import { DataAge } from '../../../lib/services/freshness/data-age.ts';
import type { Engine } from '../../../lib/storage/engine.ts';
import { ArbitratedCluster } from '../../cluster/auto-failover/arbitrated-cluster.ts';
import { StampedCalls } from '../../faults/simulation/stamped-calls.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';

const READ_CALLS = ['get', 'mget', 'list', 'export', 'watch'] as const;

describe('a bounded read', () => {
  let cluster: MemoryCluster;

  afterEach(restore);

  /** Resolves with the number that the key holds, or with the text of the refusal. */
  function read(
    { node }: Machine,
    level: string | undefined,
    call: (typeof READ_CALLS)[number] = 'get',
  ): Promise<number | string> {
    const calls = new StampedCalls(node, cluster.clock, { read: level });
    return cluster.clock.until(calls[call]('price').then(({ value }) => value, String));
  }

  function write({ node }: Machine, price: number): Promise<unknown> {
    return cluster.clock.until(new StampedCalls(node, cluster.clock).set('price', price));
  }

  /** Holds each answer of this node to a question for a read index back. */
  function delayAnswers({ node: { peers } }: Machine, delayMs: number): void {
    const servePeer = peers.servePeer.bind(peers);
    stub(peers, 'servePeer').callsFake(async (request) => {
      const answer = await servePeer(request);
      if (request.target === FILLS_PATH) {
        await new Promise<void>((resolve) => cluster.clock.setTimer(delayMs, resolve));
      }
      return answer;
    });
  }

  describe('beside a pair with an arbiter', () => {
    let pair: ArbitratedCluster;
    let a: Machine;
    let b: Machine;
    let far: Machine;

    beforeEach(async () => {
      ({ cluster: pair, a, b } = await ArbitratedCluster.of(2));
      cluster = pair;
      far = pair.member('far', { follow: b.url });
      await far.start();
      await cluster.clock.advance(3_000);
      await write(a, 10);
    });

    function cutOff(machine: Machine): void {
      for (const other of [a, b]) cluster.network.partition(other.url, machine.url);
    }

    const questionsTo = ({ node }: Machine): SinonSpy => spy(node.current, 'readIndex');

    for (const call of READ_CALLS) {
      it(`gives old data only within its bound (${call})`, async () => {
        expect(await read(far, '2s', call)).to.equal(10);
        cutOff(far);
        await write(a, 25);
        expect(await read(far, '2s', call)).to.equal(10);
        await cluster.clock.advance(2_000);
        expect(await read(far, '1m', call)).to.equal(10);
        expect(await read(far, '2s', call)).to.include('may have old data');
      });
    }

    it('takes no round trip after the first, even if reads are rare', async () => {
      delayAnswers(b, 60);
      await read(far, '2s');
      for (const pauseMs of [100, 900, 1_900, 2_100, 5_000, 9_000]) {
        await cluster.clock.advance(pauseMs);
        const beganMs = cluster.clock.monotonicMs();
        expect(await read(far, '2s')).to.equal(10);
        expect(cluster.clock.monotonicMs() - beganMs, `after ${pauseMs} ms`).to.equal(0);
      }
    });

    it('makes the node ask twice within the bound, and stop some time after the last read', async () => {
      const questions = questionsTo(b);
      await read(far, '2s');
      await cluster.clock.advance(8_000);
      expect(questions.callCount).to.be.within(7, 10);
      await cluster.clock.advance(15_000);
      questions.resetHistory();
      await cluster.clock.advance(10_000);
      expect(questions.callCount).to.equal(0);
    });

    it('needs no question on a node in step', async () => {
      const questions = questionsTo(a);
      expect(await read(b, '100ms')).to.equal(10);
      await cluster.clock.advance(3_000);
      expect(questions.callCount).to.equal(0);
    });

    it('counts the age from the question, not from the answer', async () => {
      delayAnswers(b, 1_500);
      expect(await read(far, '2s')).to.equal(10);
      cutOff(far);
      await cluster.clock.advance(600);
      expect(await read(far, '2s')).to.include('may have old data');
    });

    it('is not reassured by a primary whose log does not arrive', async () => {
      await read(far, '2s');
      stub(far.node.reads, 'waitFor').callsFake(() => new Promise(() => {}));
      await cluster.clock.advance(2_100);
      expect(far.node.current.mayAnswer(2_000)).to.equal(false);
    });

    it('does not rely on a confirmation of data that the node has since replaced', async () => {
      await read(far, '1m');
      const position = far.node.reads.visiblePosition();
      const engine = { visibleLsn: position.lsn, history: far.node.reads.hotReads()!.history };
      const { clock } = cluster;
      const age = new DataAge({
        clock,
        role: { state: 'following' },
        generation: { engine: engine as Engine },
        renew: () => Promise.resolve(),
      });
      age.confirm({ at: instantOf(clock), position, isAnswered: true });
      expect(age.ms).to.equal(0);
      engine.visibleLsn -= 1;
      expect(age.ms).to.equal(Infinity);
      engine.visibleLsn += 1;
      age.confirm({ at: instantOf(clock), position: { ...position, epochNumber: 9 }, isAnswered: true });
      expect(age.ms).to.equal(Infinity);
    });

    it('does not count on time in which the machine was suspended', async () => {
      await read(far, '2s');
      cutOff(far);
      far.clockErrorMs += 60_000;
      expect(await read(far, '2s')).to.include('may have old data');
    });

    it('is not misled by a wall clock that is set back', async () => {
      await read(far, '2s');
      cutOff(far);
      far.clockErrorMs -= 60_000;
      await cluster.clock.advance(2_100);
      expect(await read(far, '2s')).to.include('may have old data');
    });

    it('does not wait for a failover that is shorter than its bound', async () => {
      for (const machine of [b, far]) await read(machine, '10s');
      await cluster.clock.advance(500);
      a.losePower();
      for (let passedMs = 0; passedMs < 12_000; passedMs += 200) {
        expect([b, far].map(({ node }) => node.current.mayAnswer(10_000))).to.deep.equal([true, true]);
        await cluster.clock.advance(200);
      }
      expect(pair.primaries).to.deep.equal(['b']);
    });

    it('does not make the primary give up a silent holder, once it has been answered', async () => {
      await read(a, '50ms');
      await cluster.clock.advance(500);
      b.kill();
      await cluster.clock.advance(1_400);
      expect(a.node.report.status().failover!.record!.holders).to.have.length(2);
    });

    it('carries the warning on a node that is not in step, even if it has asked', async () => {
      const calls = new StampedCalls(far.node, cluster.clock, { read: '2s' });
      expect(await cluster.clock.until(calls.get('price'))).to.include({ value: 10, stamp: 'behind' });
    });

    it('works at the end of a chain that has no route to the primary, as a current read does', async () => {
      const further = pair.member('further', { follow: far.url });
      await further.start();
      await cluster.clock.advance(3_000);
      for (const machine of [far, further]) cluster.network.partition(a.url, machine.url);
      await write(a, 25);
      expect([await read(further, '2s'), await read(further, 'current')]).to.deep.equal([25, 25]);
    });

    it('is what a plain read gets if readDefault is a bound', async () => {
      await far.stop();
      const live = {
        readyLagMs: 5_000,
        forwardTimeoutMs: 5_000,
        queueBytesMax: 1 << 26,
        ackMinimum: 'local',
      } as const;
      await far.start({ live: { ...live, ackDefault: 'step', readDefault: '2s' } });
      expect(far.node.report.status()).to.include({ readDefault: 'any', readBound: '2s' });
      expect(await read(far, undefined)).to.equal(10);
      cutOff(far);
      expect(await read(far, undefined)).to.equal(10);
      await cluster.clock.advance(2_000);
      expect(await read(far, undefined)).to.include('may have old data');
    });

    it('gets no read index from a primary that was replaced while it waited for its holder', async () => {
      pair.isolate(a);
      new StampedCalls(a.node, cluster.clock).set('price', 25).catch(() => {});
      await pair.until(() => a.get('price') === '25');
      expect(a.node.step.isInStep).to.equal(true);
      stub(a.node.step, 'untilEverywhere').returns(
        new Promise((resolve) => cluster.clock.setTimer(10_000, () => resolve(undefined))),
      );
      const answering = a.node.current.readIndex().catch((error: unknown) => error);
      expect(await cluster.clock.until(answering)).to.include({ code: 'not-in-step' });
      expect(pair.primaries).to.include('b');
    });
  });

  it('keeps its bound in a cluster without leases, whose plain reads promise nothing', async () => {
    const { cluster: pair, primary, replica } = await MemoryCluster.pair();
    cluster = pair;
    await write(primary, 10);
    expect(await read(replica, '2s')).to.equal(10);
    cluster.network.partition(primary.url, replica.url);
    await write(primary, 25);
    await cluster.clock.advance(2_000);
    expect(await read(replica, undefined)).to.equal(10);
    expect(await read(replica, '2s')).to.include('may have old data');
    expect(await read(primary, '2s')).to.equal(25);
  });
});
