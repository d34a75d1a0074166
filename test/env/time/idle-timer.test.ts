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
    timer = new IdleTimer(clock, () => (idleCount += 1));
  });

  it('fires once, a full timeout after the last activity', async () => {
    timer.restart(1_000);
    await clock.advance(600);
    timer.restart(1_000);
    await clock.advance(999);
    expect(idleCount).to.equal(0);
    await clock.advance(1);
    expect(idleCount).to.equal(1);
    await clock.advance(5_000);
    expect(idleCount).to.equal(1);
  });

  it('uses the timeout of the last restart, whether shorter or longer', async () => {
    timer.restart(1_000);
    timer.restart(100);
    await clock.advance(100);
    expect(idleCount).to.equal(1);
    timer.restart(100);
    timer.restart(1_000);
    await clock.advance(999);
    expect(idleCount).to.equal(1);
    await clock.advance(1);
    expect(idleCount).to.equal(2);
  });

  it('runs only between a restart and a cancel, and can start again', async () => {
    await clock.advance(5_000);
    timer.restart(1_000);
    timer.cancel();
    await clock.advance(5_000);
    expect(idleCount).to.equal(0);
    timer.restart(1_000);
    await clock.advance(1_000);
    expect(idleCount).to.equal(1);
  });
});
