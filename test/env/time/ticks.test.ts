import { expect } from 'chai';
import { endOfPauseMs, setPauseTimer } from '../../../lib/env/time/ticks.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('a pause in periodic work', () => {
  it('never ends late, and at most a fifth early', () => {
    for (const pauseMs of [250, 300, 1_000, 10_000]) {
      for (let fromMs = 0; fromMs < 500; fromMs += 7) {
        expect(endOfPauseMs(fromMs, pauseMs) - fromMs).to.be.within(0.8 * pauseMs, pauseMs);
      }
    }
  });

  it('keeps its length if it is shorter than a tick', () => {
    expect(endOfPauseMs(160, 100)).to.equal(260);
  });

  it('meets a tick after a few rounds, and stays on the ticks', async () => {
    const clock = new FakeClock();
    await clock.advance(120);
    const roundsMs: number[] = [];
    const round = (): void => {
      roundsMs.push(clock.monotonicMs());
      setPauseTimer(clock, 250, round);
    };
    round();
    await clock.advance(1_200);
    expect(roundsMs).to.deep.equal([120, 320, 520, 750, 1_000, 1_250]);
  });
});
