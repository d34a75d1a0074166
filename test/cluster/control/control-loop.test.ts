import { expect } from 'chai';
import { Broadcast } from '../../../lib/base/async/broadcast.ts';
import { ControlLoop } from '../../../lib/cluster/control/control-loop.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('the control loop', () => {
  it('lets time pass before it repeats a duty, however short a rest that asks for', async () => {
    const clock = new FakeClock();
    await clock.advance(20_000);
    const polledMs: number[] = [];
    const poll = (): Promise<number> => {
      polledMs.push(clock.monotonicMs());
      return Promise.resolve(polledMs.length === 1 ? 1e-13 : 1_000);
    };
    new ControlLoop({
      clock,
      logger: SILENT_LOGGER,
      role: { state: 'following' },
      failover: { poll, news: new Broadcast() },
      arbitration: undefined,
      upkeep: () => {},
    }).start();
    await clock.advance(10);
    expect(polledMs).to.deep.equal([20_000, 20_001]);
  });
});
