import { expect } from 'chai';
import { KIB, MIB } from '../../lib/base/limits.ts';
import { WriteThrottle } from '../../lib/storage/write-throttle.ts';
import { FakeClock } from '../support/fake-clock.ts';

const GROUP_BYTES = 32 * KIB;

function throttleUnderTest(headroomBytes: number, stepMs: number, stepBytes = Infinity) {
  const clock = new FakeClock();
  const backlog = { headroomBytes, stepMs, stepBytes };
  const throttle = new WriteThrottle(clock, [{ headroomBytes: 1024 * MIB, stepMs: 1 }, backlog]);
  /** Commits a group, and returns how long it had to wait. */
  const commit = async (bytes: number): Promise<number> => {
    const startedMs = clock.monotonicMs();
    const waiting = throttle.admit(bytes);
    if (waiting !== undefined) await clock.until(waiting);
    backlog.headroomBytes -= bytes;
    return clock.monotonicMs() - startedMs;
  };
  return { clock, backlog, throttle, commit };
}

describe('the write throttle', () => {
  it('lets commits pass at once while the store keeps up', async () => {
    const { clock, throttle } = throttleUnderTest(32 * MIB, 100);
    for (let count = 0; count < 1_000; count += 1) {
      expect(throttle.admit(GROUP_BYTES)).to.equal(undefined);
      await clock.advance(1);
    }
  });

  it('spreads the headroom over a slow step, in short waits', async () => {
    const { clock, backlog, commit } = throttleUnderTest(64 * MIB, 5_000);
    const endMs = clock.monotonicMs() + 5_000;
    let longestMs = 0;
    while (clock.monotonicMs() < endMs && backlog.headroomBytes > 0) {
      longestMs = Math.max(longestMs, await commit(GROUP_BYTES));
    }
    // A rate in proportion to the headroom leaves 1/e of it after one step.
    expect(backlog.headroomBytes / MIB).to.be.closeTo(64 / Math.E, 1);
    expect(longestMs).to.be.below(20);
  });

  it('admits less than a small step removes, while the backlog is above its target', async () => {
    const { clock, backlog, commit } = throttleUnderTest(0, 2_000, 2 * MIB);
    const endMs = clock.monotonicMs() + 2_000;
    while (clock.monotonicMs() < endMs) await commit(GROUP_BYTES);
    expect(-backlog.headroomBytes / MIB).to.be.closeTo(1, 0.2);
  });

  it('makes an import wait for its last batch, but not a small write behind it', async () => {
    const { clock, throttle, commit } = throttleUnderTest(20 * MIB, 4_000);
    await commit(4 * MIB);
    const startedMs = clock.monotonicMs();
    expect(await commit(GROUP_BYTES)).to.be.below(20);
    await clock.until(throttle.waitForBulk()!);
    expect(clock.monotonicMs() - startedMs).to.be.closeTo(1_000, 50);
  });

  it('releases a waiting commit soon after the step has ended', async () => {
    const { clock, backlog, commit } = throttleUnderTest(8 * MIB, 60_000);
    await commit(MIB);
    clock.setTimer(100, () => (backlog.stepMs = 0));
    expect(await commit(MIB)).to.be.within(100, 125);
  });
});
