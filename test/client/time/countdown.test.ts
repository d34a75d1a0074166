import { expect } from 'chai';
import { Countdown } from '../../../lib/client/time/countdown.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('Countdown', () => {
  let clock: FakeClock;
  /** Adding to this number stalls the program: time passes, and no timer fires. */
  let stalledMs: number;
  let hasEnded: boolean;
  let countdown: Countdown;

  beforeEach(() => {
    clock = new FakeClock();
    stalledMs = 0;
    hasEnded = false;
    const timers = {
      monotonicMs: () => clock.monotonicMs() + stalledMs,
      setTimer: (delayMs: number, callback: () => void) => clock.setTimer(delayMs, callback),
    };
    countdown = new Countdown(timers, () => (hasEnded = true));
  });

  async function expectEndAfter(ms: number): Promise<void> {
    await clock.advance(ms - 1);
    expect(hasEnded, 'before its time').to.equal(false);
    await clock.advance(1);
    expect(hasEnded, 'at its time').to.equal(true);
    expect(clock.timerCount).to.equal(0);
  }

  it('ends after its duration', async () => {
    countdown.start(1_234);
    await expectEndAfter(1_234);
  });

  for (const restartMs of [50, 3_000]) {
    it(`ends ${restartMs} ms after a restart with that duration`, async () => {
      countdown.start(1_000);
      await clock.advance(600);
      countdown.start(restartMs);
      await expectEndAfter(restartMs);
    });
  }

  for (const frozenMs of [14_000, 17_000]) {
    it(`does not count ${frozenMs} ms in which the program was frozen`, async () => {
      countdown.start(15_000);
      stalledMs += frozenMs;
      expect(countdown.leftMs).to.be.at.least(14_500);
      await expectEndAfter(15_000);
    });
  }

  it('gives a program that is stalled at the end one chance to read what has arrived', async () => {
    countdown.start(50);
    stalledMs += 5_000;
    await clock.advance(50);
    stalledMs += 5_000;
    await expectEndAfter(250);
  });

  it('does not end once it is stopped', async () => {
    countdown.start(100);
    countdown.stop();
    await clock.advance(1_000);
    expect([hasEnded, countdown.leftMs]).to.deep.equal([false, 0]);
  });
});
