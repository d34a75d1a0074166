import { expect } from 'chai';

import { Notifier } from '../../../lib/env/time/notifier.ts';
import { SharedTimer, type TimedWaiter } from '../../../lib/env/time/shared-timer.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('a bell', () => {
  it('ends a wait, or the time does; and what rang while nobody waited is forgotten', async () => {
    const clock = new FakeClock();
    const notifier = new Notifier(clock);
    notifier.ring();
    const late = notifier.next(1_000);
    await clock.advance(999);
    const isOver = late.then(() => true);
    await clock.advance(1);
    expect([await late, await isOver]).to.deep.equal([false, true]);
    for (let count = 0; count < 10; count += 1) {
      const rung = notifier.next(1_000);
      await clock.advance(900);
      notifier.ring();
      expect(await rung).to.equal(true);
    }
    notifier.close();
  });
});

describe('a timer that many share', () => {
  it('tells of each whose time is over, not before, and of nobody who has left', async () => {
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
      timer.watch(waiter.deadlineMs);
      if (afterMs === 300) waiters.delete(waiter);
    }
    await clock.advance(1_000);
    expect(seen).to.deep.equal([200, 200, 500, 500, 900, 900]);
  });
});
