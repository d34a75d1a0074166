import { expect } from 'chai';
import { PrimarySilence } from '../../../lib/cluster/arbitration/primary-silence.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe("the primary's silence", () => {
  it('leaves out the time in which this process has stalled', async () => {
    const clock = new FakeClock();
    const silence = new PrimarySilence(clock, () => 0);
    const measured = [];
    for (const gapMs of [250, 250, 5_000, 250]) {
      await clock.advance(gapMs);
      measured.push(silence.measureMs());
    }
    expect(measured).to.deep.equal([250, 500, 500, 750]);
  });
});
