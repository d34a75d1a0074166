import { expect } from 'chai';
import { PrimarySilence } from '../../../lib/cluster/auto-failover/primary-silence.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe("the primary's silence", () => {
  it('counts a stall of this process as one tick, so that it also grows on a starved machine', async () => {
    const clock = new FakeClock();
    const silence = new PrimarySilence(clock, () => 0);
    const measured = [];
    for (const gapMs of [250, 5_000, 250, 900, 900]) {
      await clock.advance(gapMs);
      measured.push(silence.measureMs());
    }
    expect(measured).to.deep.equal([250, 500, 750, 1_000, 1_250]);
  });
});
