import { expect } from 'chai';
import { readingsOf, toClusterTime, toTimeOfDay } from '../../lib/protocol/clock-correction.ts';

const FROM_MS = 1_700_000_000_000;

for (const aheadMs of [6_000, -6_000]) {
  describe(`a clock correction of ${aheadMs} ms`, () => {
    const corrections = [{ number: 1, fromMs: FROM_MS, aheadMs }];
    const beganMs = FROM_MS - aheadMs;

    it('closes the offset by one hundredth of the time that passes, and then changes nothing', () => {
      const offsets = [0, 300_000, 600_000, 900_000].map(
        (ms) => toClusterTime(corrections, beganMs + ms) - (beganMs + ms),
      );
      expect(offsets).to.deep.equal([aheadMs, aheadMs / 2, 0, 0]);
    });

    it('shows the same deadline after that was written back', () => {
      for (let storedMs = FROM_MS; storedMs < FROM_MS + 700_000; storedMs += 97) {
        const shownMs = toTimeOfDay(corrections, storedMs);
        expect(toTimeOfDay(corrections, toClusterTime(corrections, shownMs))).to.equal(shownMs);
      }
    });

    it('leaves a deadline in the past that was over before it began', () => {
      expect(toClusterTime(corrections, beganMs - 1)).to.be.at.most(FROM_MS);
    });

    it('reads an earlier time by both clocks', () => {
      const earlierMs = FROM_MS - 60_000;
      expect(readingsOf(corrections, earlierMs)).to.deep.equal([earlierMs, earlierMs + aheadMs]);
    });
  });
}
