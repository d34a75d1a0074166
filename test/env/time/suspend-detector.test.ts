import { expect } from 'chai';
import { SuspendDetector } from '../../../lib/env/time/suspend-detector.ts';

const HOUR_MS = 3_600_000;

function machine() {
  const time = { monotonicMs: 0, wallMs: 1_700_000_000_000, sinceBootMs: HOUR_MS, bootReadCount: 0 };
  const detector = new SuspendDetector({
    monotonicMs: () => time.monotonicMs,
    wallMs: () => time.wallMs,
    sinceBootMs: () => {
      time.bootReadCount += 1;
      return time.sinceBootMs;
    },
  });
  const pass = (ms: number): void => {
    time.monotonicMs += ms;
    time.wallMs += ms;
    time.sinceBootMs += ms;
  };
  return { time, detector, pass, take: () => detector.takeSuspendedMs(time.monotonicMs, time.wallMs) };
}

describe('SuspendDetector', () => {
  it('does not read the time since boot while the other clocks agree', () => {
    const { time, pass, take } = machine();
    pass(HOUR_MS);
    expect(take()).to.equal(0);
    expect(time.bootReadCount).to.equal(1);
  });

  it('adds up suspends that are too short to be noticed one by one', () => {
    const { time, take } = machine();
    const reportedMs = [1_500, 1_500].map((suspendedMs) => {
      time.wallMs += suspendedMs;
      time.sinceBootMs += suspendedMs;
      return take();
    });
    expect(reportedMs).to.deep.equal([0, 3_000]);
  });

  it('takes no jump of the time since boot alone for a suspend', () => {
    const { time, take } = machine();
    time.sinceBootMs += HOUR_MS;
    expect(take()).to.equal(0);
  });

  it('takes no rounding of the time since boot for a suspend when the clock is set', () => {
    const { time, take } = machine();
    time.wallMs += HOUR_MS;
    time.sinceBootMs += 999;
    expect(take()).to.equal(0);
  });

  it('takes no stop of the process between two readings for a suspend', () => {
    const { time, detector, pass, take } = machine();
    const { monotonicMs } = time;
    pass(HOUR_MS);
    expect(detector.takeSuspendedMs(monotonicMs, time.wallMs)).to.equal(0);
    expect(take()).to.equal(0);
  });
});
