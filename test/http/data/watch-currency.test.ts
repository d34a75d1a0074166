import { expect } from 'chai';
import type { ReadLevel } from '../../../lib/protocol/read-level.ts';
import { WatchCurrency } from '../../../lib/http/data/watch-currency.ts';
import { ArbitratedCluster } from '../../cluster/auto-failover/arbitrated-cluster.ts';
import { promote } from '../../cluster/promotion/three-nodes.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';

const CHECK_INTERVAL_MS = 100;

describe('a watch', () => {
  let cluster: MemoryCluster;

  function watchOn({ node }: Machine, level?: ReadLevel, waitMs = 5_000): WatchCurrency {
    return new WatchCurrency(node.current, { level, waitMs });
  }

  /** Returns after how long each watch has ended, or 'open'. */
  async function endsOf(watches: readonly WatchCurrency[], withinMs: number): Promise<(number | 'open')[]> {
    const ends: (number | 'open')[] = watches.map(() => 'open');
    for (let passedMs = 0; passedMs <= withinMs; passedMs += CHECK_INTERVAL_MS) {
      for (const [index, watch] of watches.entries()) {
        try {
          if (ends[index] === 'open') watch.check();
        } catch (error) {
          expect(error).to.include({ code: 'not-in-step' });
          ends[index] = passedMs;
        }
      }
      await cluster.clock.advance(CHECK_INTERVAL_MS);
    }
    return ends;
  }

  describe('in a pair with an arbiter and a replica behind it', () => {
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
      // `GET /watch` does this before its first check.
      const { level, waitMs } = watchOn(far).opening;
      await cluster.clock.until(far.node.current.untilCurrent(level!, waitMs, new AbortController().signal));
    });

    it('stays open on all healthy nodes, however short its wait', async () => {
      const watches = [a, b, far].map((machine) => watchOn(machine, undefined, 1));
      expect(await endsOf(watches, 30_000)).to.deep.equal(['open', 'open', 'open']);
      expect(watches[2]!.isKeepingUp).to.equal(true);
    });

    for (const name of ['a', 'b', 'far'] as const) {
      it(`ends on ${name} once that has been cut off for its wait, unless it accepts old data`, async () => {
        const machine = { a, b, far }[name];
        const watches = [
          watchOn(machine),
          watchOn(machine, undefined, 10_000),
          watchOn(machine, 8_000),
          watchOn(machine, 'any'),
        ];
        await endsOf(watches, 10_000);
        pair.isolate(machine);
        const [plain, patient, bounded, any] = await endsOf(watches, 16_000);
        expect(plain).to.be.within(5_000, 6_700);
        expect(patient).to.be.within(10_000, 11_700);
        expect(bounded).to.be.within(12_000, 13_700);
        expect(any).to.equal('open');
        expect(watches[3]!.isKeepingUp).to.equal(false);
      });
    }

    for (const afterMs of [0, 300, 600, 900]) {
      it(`outlasts a failover that begins after ${afterMs} ms`, async () => {
        const watches = [watchOn(b), watchOn(far)];
        await endsOf(watches, 10_000 + afterMs);
        a.losePower();
        expect(await endsOf(watches, 15_000)).to.deep.equal(['open', 'open']);
        expect(pair.primaries).to.deep.equal(['b']);
      });
    }

    it('outlasts the loss of the holder on the primary', async () => {
      const watches = [watchOn(a)];
      await endsOf(watches, 10_000);
      b.losePower();
      expect(await endsOf(watches, 15_000)).to.deep.equal(['open']);
    });

    it('outlasts a switchover', async () => {
      const watches = [watchOn(a), watchOn(b), watchOn(far)];
      await endsOf(watches, 10_000);
      expect(await promote(pair, b)).to.include({ type: 'promoted' });
      expect(await endsOf(watches, 9_000)).to.deep.equal(['open', 'open', 'open']);
    });

    it('needs a confirmation to open only on a node that is not in step', () => {
      expect(watchOn(b).opening.level).to.equal('any');
      expect(watchOn(far).opening.level).to.equal(5_000);
      expect(watchOn(far, 'any').opening.level).to.equal('any');
    });
  });

  it('stays open in a cluster without leases, unless it names a bound', async () => {
    const { cluster: pair, primary, replica } = await MemoryCluster.pair();
    cluster = pair;
    const watches = [watchOn(replica), watchOn(replica, 2_000)];
    await endsOf(watches, 10_000);
    cluster.network.partition(primary.url, replica.url);
    const [plain, bounded] = await endsOf(watches, 10_000);
    expect(plain).to.equal('open');
    expect(bounded).to.be.within(5_000, 7_500);
  });
});
