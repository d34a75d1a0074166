import { expect } from 'chai';
import { Broadcast } from '../../../lib/base/async/broadcast.ts';
import { assert, messageOf } from '../../../lib/base/errors.ts';
import { ControlLoop } from '../../../lib/cluster/control/control-loop.ts';
import type { NodeControls } from '../../../lib/cluster/node-controls.ts';
import { manualFailover } from '../../../lib/cluster/promotion/manual-failover.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('the control loop', () => {
  it('ends the node for a failed assertion, and for no other error', async () => {
    const clock = new FakeClock();
    const failures: string[] = [];
    new ControlLoop({
      clock,
      logger: SILENT_LOGGER,
      role: { state: 'following', fail: (error) => failures.push(messageOf(error)) },
      coordinator: { poll: () => Promise.reject(new Error('no answer')), news: new Broadcast() },
      policy: manualFailover({} as NodeControls),
      upstreamReturn: { hasMoved: false, attempt: () => Promise.resolve(0) },
      runHousekeeping: () => assert(false, 'a bug'),
    }).start();
    await clock.advance(10);
    expect(failures).to.deep.equal(['a bug']);
  });

  it('lets time pass before it repeats a control task, however short a pause the task asks for', async () => {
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
      role: { state: 'following', fail: () => {} },
      coordinator: { poll, news: new Broadcast() },
      policy: manualFailover({} as NodeControls),
      upstreamReturn: { hasMoved: false, attempt: () => Promise.resolve(0) },
      runHousekeeping: () => {},
    }).start();
    await clock.advance(10);
    expect(polledMs).to.deep.equal([20_000, 20_001]);
  });
});
