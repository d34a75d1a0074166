import { expect } from 'chai';

import { IdleTimer } from '../../../lib/env/time/idle-timer.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('IdleTimer', () => {
  let clock: FakeClock;
  let timer: IdleTimer;
  let idleCount: number;

  beforeEach(() => {
    clock = new FakeClock();
    idleCount = 0;
    timer = new IdleTimer(clock, 1_000, () => (idleCount += 1));
  });

  it('fires once, a full timeout after the last activity', async () => {
    timer.touch();
    await clock.advance(600);
    timer.touch();
    await clock.advance(999);
    expect(idleCount).to.equal(0);
    await clock.advance(1);
    expect(idleCount).to.equal(1);
    await clock.advance(5_000);
    expect(idleCount).to.equal(1);
  });

  it('runs only between a touch and a cancel, and can start again', async () => {
    await clock.advance(5_000);
    timer.touch();
    timer.cancel();
    await clock.advance(5_000);
    expect(idleCount).to.equal(0);
    timer.touch();
    await clock.advance(1_000);
    expect(idleCount).to.equal(1);
  });
});
