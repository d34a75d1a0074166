import { expect } from 'chai';
import { ReturningCallers } from '../../../lib/redis/gateway/transactions/returning-callers.ts';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { GatewayRig, WRITES } from '../gateway-rig.ts';

type PendingTransaction = Parameters<ReturningCallers['noteArrival']>[0];

describe('a group that has ended', () => {
  let clock: FakeClock;
  let returning: ReturningCallers;

  beforeEach(() => {
    clock = new FakeClock();
    returning = new ReturningCallers(clock);
  });

  function arrive(caller: object, key = 'k'): PendingTransaction {
    const pending = { caller, queueKeys: [key] };
    returning.noteArrival(pending);
    return pending;
  }

  /** Returns the second pending transaction of a new caller, which has come back after this time. */
  function returnedAfter(gapMs: number, firstKey = 'k'): PendingTransaction {
    const first = arrive({}, firstKey);
    end([first], 0);
    clock.advanceSync(gapMs);
    return arrive(first.caller);
  }

  /** Returns a function that tells whether the group has released its keys. */
  function end(
    transactions: readonly PendingTransaction[],
    waitingCount: number,
    durationMs = 12,
  ): () => boolean {
    let releaseCount = 0;
    returning.hold(transactions, waitingCount, durationMs, () => (releaseCount += 1));
    return () => {
      expect(releaseCount).to.be.below(2);
      return releaseCount === 1;
    };
  }

  it('keeps its keys until its quick callers are back', () => {
    const [slow, one, other] = [returnedAfter(50), returnedAfter(1), returnedAfter(1)];
    const isReleased = end([slow, one, other], 0);
    arrive(one.caller);
    expect(isReleased()).to.equal(false);
    arrive(other.caller);
    expect(isReleased()).to.equal(true);
    clock.advanceSync(100);
    expect(isReleased()).to.equal(true);
  });

  it('keeps them for only a part of its own duration, and for at most 10 ms', () => {
    for (const [durationMs, waitMs] of [
      [12, 4],
      [5_000, 10],
    ] as const) {
      const pending = returnedAfter(1);
      const isReleased = end([pending], 1, durationMs);
      clock.advanceSync(waitMs - 1);
      expect(isReleased()).to.equal(false);
      clock.advanceSync(1);
      expect(isReleased()).to.equal(true);
      arrive(pending.caller);
      expect(isReleased()).to.equal(true);
    }
  });

  it('waits for no caller that is new, slow, from another key, or back already', () => {
    const early = returnedAfter(1);
    arrive(early.caller);
    for (const pending of [arrive({}), returnedAfter(5), returnedAfter(1, 'other'), early]) {
      expect(end([pending], 1)()).to.equal(true);
    }
  });

  it('does not wait for a lone caller, or while many pending transactions wait', () => {
    for (const waitingCount of [0, 16]) expect(end([returnedAfter(0)], waitingCount)()).to.equal(true);
  });
});

describe('two busy callers of a key', () => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());

  it('share a request, in the order of their arrival', async () => {
    await using rig = await GatewayRig.start(node);
    await rig.wire.call('rpush', 'k', 'first');
    rig.link.holds = WRITES;
    const second = rig.wire.call('rpush', 'k', 'second');
    await rig.link.untilHolding();
    const other = await rig.send('rpush k other\r\n');
    rig.clock.advanceSync(20);
    await rig.link.deliver();
    expect(await second).to.equal(':2');
    rig.link.requests.length = 0;
    expect(await rig.wire.call('rpush', 'k', 'third')).to.equal(':4');
    expect(await other.take(1)).to.deep.equal([':3\r\n']);
    expect(rig.countRequests(WRITES)).to.equal(1);
  });
});
