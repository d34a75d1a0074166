import { expect } from 'chai';
import { spy } from 'sinon';
import { EventLoopDelay } from '../../../lib/env/observe/event-loop-delay.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('EventLoopDelay', () => {
  it('samples four times a second while idle, and ten times under load', async () => {
    const clock = new FakeClock();
    let busyShare = 0;
    const delay = new EventLoopDelay(clock, () => busyShare * clock.monotonicMs());
    const timers = spy(clock, 'setTimer');
    const countSamples = async (): Promise<number> => {
      await clock.advance(5_000);
      timers.resetHistory();
      await clock.advance(1_000);
      return timers.callCount;
    };
    expect(await countSamples()).to.equal(4);
    busyShare = 0.5;
    expect(await countSamples()).to.equal(10);
    busyShare = 0;
    expect(await countSamples()).to.equal(4);
    delay.close();
    expect(clock.timerCount).to.equal(0);
  });

  it('reports no delay before the first sample', () => {
    const delay = new EventLoopDelay(new FakeClock(), () => 0);
    expect(delay.take()).to.deep.equal({ medianS: 0, p99S: 0, maxS: 0 });
  });
});
