import { expect } from 'chai';
import { LEASE_MS, SUCCESSOR_WAIT_MS } from '../../../lib/cluster/read-leases/step-lease.ts';
import { ConfirmationDecoder } from '../../../lib/cluster/replication/confirmation.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import { type Machine, handlerOf } from '../../support/memory-cluster.ts';
import { ArbitratedCluster } from '../auto-failover/arbitrated-cluster.ts';
import { promote, promotionEvents } from '../promotion/three-nodes.ts';
import { encodeConfirmation } from '../replication/encode-confirmation.ts';

describe('nodes with an arbiter on a slow link', () => {
  let cluster: ArbitratedCluster;
  let a: Machine;
  let b: Machine;
  let c: Machine;
  /** The whole round trip is spent on the confirmations of these replicas. */
  let roundTripsMs: Record<string, number>;
  /** This replica names no limit for its lease. */
  let limitedName: string | undefined;

  /** Delays each confirmation without holding up the next one, as a long wire does. */
  async function* delayed(body: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<Uint8Array> {
    const decoder = new ConfirmationDecoder();
    const wire = new TransformStream<{ dueMs: number; chunk: Uint8Array }>();
    const writer = wire.writable.getWriter();
    const send = async (): Promise<void> => {
      for await (const chunk of body) {
        writer.write({ dueMs: nowMs() + (roundTripsMs[name] ?? 0), chunk }).catch(() => {});
      }
    };
    send().catch((error: unknown) => writer.abort(error));
    for await (const { dueMs, chunk } of wire.readable) {
      if (dueMs > nowMs()) await sleep(cluster.clock, dueMs - nowMs());
      const omitted = name === limitedName ? { leaseMsMax: undefined, echoMs: undefined } : {};
      for (const line of decoder.push(chunk)) yield encodeConfirmation({ ...line, ...omitted });
    }
  }

  async function start(
    count: 2 | 3,
    tripsMs: Record<string, number>,
    failoverAfterMs = 5_000,
  ): Promise<void> {
    roundTripsMs = tripsMs;
    limitedName = undefined;
    cluster = new ArbitratedCluster(1, (node) => (request) => {
      if (!request.target.startsWith('/peer/confirm')) return handlerOf(node)(request);
      const { from } = cluster.network.live.find(({ target }) => target === request.target)!;
      const body = delayed(request.body as AsyncIterable<Uint8Array>, new URL(from).host);
      return handlerOf(node)({ ...request, body });
    });
    a = cluster.member('a', { failoverAfterMs });
    b = cluster.member('b', { failoverAfterMs, follow: a.url });
    c = cluster.member('c', { failoverAfterMs, follow: a.url });
    const started = [a, b, c].slice(0, count);
    for (const machine of started) await machine.start();
    await cluster.clock.advance(4_000);
    await cluster.untilHealed(...started);
  }

  const nowMs = (): number => cluster.clock.monotonicMs();

  /** Cuts a replica off, and returns the time for which it stays in step. */
  async function leaseLeftMs(replica: Machine): Promise<number> {
    const startMs = nowMs();
    cluster.isolate(replica);
    await cluster.until(() => !replica.node.step.isSure);
    return nowMs() - startMs;
  }

  for (const [count, roundTripMs, failoverAfterMs] of [
    [2, 450, 2_000],
    [3, 700, 5_000],
  ] as const) {
    it(`keep ${count} copies of each write at a round trip of ${roundTripMs} ms, and fail over`, async () => {
      await start(count, { b: roundTripMs }, failoverAfterMs);
      for (let index = 0; index < 10; index += 1) {
        expect(await cluster.write(a, `key${index}`)).to.include({ ack: count - 1 });
        expect(b.node.step.isSure).to.equal(true);
      }
      a.losePower();
      expect(await cluster.untilWritesAreBack(...[b, c].slice(0, count - 1))).to.be.below(
        failoverAfterMs + 1_500,
      );
    });
  }

  it('keep the lease within half of failoverAfterMs', async () => {
    await start(3, { b: 400 }, 2_000);
    expect(await leaseLeftMs(c)).to.be.within(LEASE_MS + 100, 1_000);
  });

  it('keep the usual lease while a replica that agrees to no longer one is connected', async () => {
    await start(3, { b: 260 });
    limitedName = 'b';
    await cluster.clock.advance(1_000);
    expect(await leaseLeftMs(c)).to.be.at.most(LEASE_MS + 50);
  });

  it('fail over as quickly as ever once the link is quick again', async () => {
    await start(2, { b: 700 });
    roundTripsMs = {};
    await cluster.clock.advance(13_000);
    b.kill();
    await b.start();
    await cluster.untilHealed(a, b);
    a.kill();
    expect(await cluster.untilWritesAreBack(b)).to.be.below(SUCCESSOR_WAIT_MS + 300);
  });

  describe('wait out the long lease of a replica that is cut off', () => {
    beforeEach(async () => {
      await start(3, { b: 700 });
      // The replica does not notice that the primary's connections close.
      cluster.network.cut = (
        (cut) => (which) =>
          cut((each) => each.from !== c.url && which!(each))
      )(cluster.network.cut.bind(cluster.network));
    });

    async function expectNoStaleRead(primary: Machine): Promise<void> {
      await cluster.untilWritesAreBack(primary);
      expect([c.get('after'), c.node.step.isSure]).to.deep.equal([undefined, false]);
    }

    it('on the primary', async () => {
      cluster.isolate(c);
      roundTripsMs = {};
      await expectNoStaleRead(a);
    });

    it('on a restarted primary, even if its failoverAfterMs is lower now', async () => {
      cluster.isolate(c);
      roundTripsMs = {};
      // The primary's questions to the replica fail at once, so that they don't delay its start.
      cluster.network.lead(a.url, c.url, 'http://nowhere');
      a.kill();
      await a.start({ failoverAfterMs: 1_000 });
      await expectNoStaleRead(a);
    });

    it('on a successor', async () => {
      cluster.isolate(c);
      a.kill();
      await expectNoStaleRead(b);
    });

    it('on the target of a switchover', async () => {
      cluster.network.faultOf = ({ from, to, target }) => {
        if (from === b.url && to === a.url && target.includes('hand')) cluster.isolate(c);
        return undefined;
      };
      void promotionEvents(b);
      await expectNoStaleRead(b);
    });
  });

  it('let a restarted holder wait out two of the longest leases before it opens an epoch', async () => {
    await start(2, { b: 700 });
    const startMs = nowMs();
    a.kill();
    b.kill();
    await b.start();
    expect(await promote(cluster, b)).to.include({ type: 'promoted' });
    expect(nowMs() - startMs).to.be.at.least(4_000);
  });
});
