import { expect } from 'chai';

import { Notifier } from '../../../lib/env/time/notifier.ts';
import { SharedTimer, type TimedWaiter } from '../../../lib/env/time/shared-timer.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('Notifier', () => {
  it('ends a wait on a notification or a timeout, and drops a notification without a waiter', async () => {
    const clock = new FakeClock();
    const notifier = new Notifier(clock);
    notifier.notify();
    const late = notifier.next(1_000);
    await clock.advance(999);
    const isOver = late.then(() => true);
    await clock.advance(1);
    expect([await late, await isOver]).to.deep.equal([false, true]);
    for (let count = 0; count < 10; count += 1) {
      const notified = notifier.next(1_000);
      await clock.advance(900);
      notifier.notify();
      expect(await notified).to.equal(true);
    }
    notifier.close();
  });
});

describe('SharedTimer', () => {
  it('reports each waiter at its deadline, and none that has left', async () => {
    const clock = new FakeClock();
    const begunMs = clock.monotonicMs();
    const waiters = new Set<TimedWaiter>();
    const seen: number[] = [];
    const timer = new SharedTimer<TimedWaiter>(
      clock,
      () => waiters,
      (late) => {
        for (const waiter of late) {
          waiters.delete(waiter);
          seen.push(waiter.deadlineMs - begunMs, clock.monotonicMs() - begunMs);
        }
      },
    );
    for (const afterMs of [500, 200, 300, 900]) {
      const waiter = { deadlineMs: begunMs + afterMs };
      waiters.add(waiter);
      timer.schedule(waiter.deadlineMs);
      if (afterMs === 300) waiters.delete(waiter);
    }
    await clock.advance(1_000);
    expect(seen).to.deep.equal([200, 200, 500, 500, 900, 900]);
  });
});
