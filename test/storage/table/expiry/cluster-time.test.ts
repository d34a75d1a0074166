import { expect } from 'chai';
import * as fc from 'fast-check';
import { ClusterTime } from '../../../../lib/storage/table/expiry/cluster-time.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const HOUR_MS = 3_600_000;

function timeOf(role: 'primary' | 'replica', clock = new FakeClock()) {
  const state = { leads: role === 'primary' };
  return { clock, state, time: new ClusterTime({ clock, leads: () => state.leads }) };
}

describe('the time of the cluster', () => {
  it('is that of the clock of the primary', async () => {
    const { clock, time } = timeOf('primary');
    await clock.advance(90_000);
    expect(time.nowMs()).to.equal(clock.wallMs());
  });

  it('does not jump where the clock of the primary is set, and gets closer by a hundredth of what passes', async () => {
    for (const byMs of [HOUR_MS, -HOUR_MS]) {
      const { clock, time } = timeOf('primary');
      const beganMs = time.nowMs();
      clock.jumpWall(byMs);
      expect(time.nowMs()).to.equal(beganMs);
      await clock.advance(HOUR_MS);
      expect(time.nowMs() - beganMs).to.be.closeTo(HOUR_MS + byMs / 100, 1);
      await clock.advance(100 * HOUR_MS);
      expect(time.nowMs(), 'in the end').to.be.closeTo(clock.wallMs(), 1);
    }
  });

  it('is what the primary says on a replica, however wrong its own clock is', async () => {
    for (const byMs of [HOUR_MS, -HOUR_MS]) {
      const { clock, time } = timeOf('replica');
      const primaryMs = clock.wallMs() + byMs;
      time.syncTo(primaryMs);
      expect(time.nowMs()).to.equal(primaryMs);
      clock.jumpWall(-7 * byMs);
      await clock.advance(HOUR_MS);
      expect(time.nowMs(), 'also while nothing comes').to.equal(primaryMs + HOUR_MS);
    }
  });

  it('is not put back by a heartbeat that was long on its way', async () => {
    const { clock, time } = timeOf('replica');
    const beganMs = clock.wallMs();
    time.syncTo(beganMs);
    await clock.advance(5_000);
    time.syncTo(beganMs + 1_000);
    expect(time.nowMs()).to.equal(beganMs + 5_000);
    await clock.advance(1_000);
    time.syncTo(beganMs + 6_000);
    expect(time.nowMs(), 'the next one puts it right').to.equal(beganMs + 6_000);
  });

  it('is put right at once where this node was wrong by more than any message can be late', () => {
    const { clock, state, time } = timeOf('primary');
    const beganMs = time.nowMs();
    time.advanceTo(beganMs + HOUR_MS);
    state.leads = false;
    time.syncTo(clock.wallMs());
    expect(time.nowMs()).to.equal(beganMs);
  });

  it('goes on from where it was on a new primary, whose clock is an hour off', async () => {
    for (const byMs of [HOUR_MS, -HOUR_MS]) {
      const { clock, state, time } = timeOf('replica');
      const beganMs = clock.wallMs() + byMs;
      time.syncTo(beganMs);
      state.leads = true;
      await clock.advance(10_000);
      expect(time.nowMs() - beganMs).to.be.closeTo(10_000, 101);
    }
  });

  for (const role of ['primary', 'replica'] as const) {
    it(`counts a suspend of a ${role} at once, and only once`, async () => {
      const { clock, time } = timeOf(role);
      time.syncTo(clock.wallMs());
      clock.suspend(8 * HOUR_MS);
      expect(time.nowMs()).to.equal(clock.wallMs());
      await clock.advance(1_000);
      expect(time.nowMs()).to.equal(clock.wallMs());
      expect(time.clockAheadMs).to.equal(0);
    });
  }

  it('counts only the suspend where the clock is also set forward', () => {
    const { clock, time } = timeOf('primary');
    const beganMs = time.nowMs();
    clock.suspend(HOUR_MS);
    clock.jumpWall(5 * HOUR_MS);
    expect(time.nowMs()).to.equal(beganMs + HOUR_MS);
    clock.jumpWall(HOUR_MS);
    expect(time.nowMs()).to.equal(beganMs + HOUR_MS);
  });

  it('is not put back by a heartbeat from before a suspend', async () => {
    const { clock, time } = timeOf('replica');
    const beganMs = clock.wallMs();
    time.syncTo(beganMs);
    clock.suspend(8 * HOUR_MS);
    time.syncTo(beganMs);
    await clock.advance(HOUR_MS);
    expect(time.nowMs()).to.equal(clock.wallMs());
  });

  it('returns to the time of a primary that has not counted the suspend', async () => {
    const { clock, time } = timeOf('replica');
    const beganMs = clock.wallMs();
    time.syncTo(beganMs);
    clock.suspend(8 * HOUR_MS);
    time.syncTo(beganMs);
    await clock.advance(20_000);
    time.syncTo(beganMs + 20_000);
    expect(time.nowMs()).to.equal(beganMs + 20_000);
  });

  it('is never before what is in the log', () => {
    const { clock, time } = timeOf('primary');
    time.advanceTo(clock.wallMs() + 5_000);
    expect(time.nowMs()).to.equal(clock.wallMs() + 5_000);
    time.advanceTo(clock.wallMs());
    expect(time.nowMs()).to.equal(clock.wallMs() + 5_000);
  });

  it('never goes back once it is known, whatever clocks, roles and the network do', async () => {
    const step = fc.record({
      passMs: fc.integer({ min: 0, max: 20_000 }),
      jumpMs: fc.integer({ min: -HOUR_MS, max: HOUR_MS }),
      delayMs: fc.integer({ min: 0, max: 9_000 }),
      leads: fc.boolean(),
    });
    await fc.assert(
      fc.asyncProperty(fc.array(step, { maxLength: 40 }), async (steps) => {
        const { clock, state, time } = timeOf('replica');
        time.syncTo(clock.wallMs());
        let lastMs = time.nowMs();
        for (const { passMs, jumpMs, delayMs, leads } of steps) {
          state.leads = leads;
          clock.jumpWall(jumpMs);
          await clock.advance(passMs);
          const nowMs = time.nowMs();
          expect(nowMs - lastMs).to.be.within(Math.floor(passMs * 0.95) - 1, Math.ceil(passMs * 1.01) + 1);
          if (!leads) time.syncTo(nowMs - delayMs);
          expect(time.nowMs()).to.be.at.least(nowMs);
          lastMs = time.nowMs();
        }
      }),
      { numRuns: 50 },
    );
  });
});
