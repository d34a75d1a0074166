import { expect } from 'chai';
import { PacedClock } from '../../../lib/env/time/paced-clock.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('a paced clock', () => {
  it('calls back one timer in each turn, in their order, and none that was cancelled meanwhile', async () => {
    const manual = FakeClock.withRealTurns();
    const clock = new PacedClock(manual);
    const calls: string[] = [];
    clock.setTimer(10, () => calls.push('first'));
    const second = clock.setTimer(10, () => calls.push('second'));
    clock.setTimer(10, () => {
      calls.push('third');
      clock.inTurn(() => calls.push('what it led to'));
    });
    clock.setTimer(10, () => calls.push('fourth'));
    manual.advanceSync(9);
    await turn();
    expect(calls).to.deep.equal([]);

    manual.advanceSync(1);
    expect(calls).to.deep.equal([]);
    await turn();
    expect(calls).to.deep.equal(['first']);
    second.cancel();
    await turn();
    expect(calls).to.deep.equal(['first']);
    await turn();
    expect(calls).to.deep.equal(['first', 'third']);
    for (let count = 0; count < 2; count += 1) await turn();
    expect(calls).to.deep.equal(['first', 'third', 'fourth', 'what it led to']);

    clock.setTimer(1, () => calls.push('a later one'));
    manual.advanceSync(1);
    await turn();
    expect(calls.at(-1)).to.equal('a later one');
  });
});

function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
