import { expect } from 'chai';
import { SyncTimeline } from '../../../lib/storage/wal/sync-timeline.ts';

describe('SyncTimeline', () => {
  let nowMs: number;
  let timeline: SyncTimeline;

  beforeEach(() => {
    timeline = new SyncTimeline({ monotonicMs: () => nowMs });
    // LSN n is synced from 100 × n until 100 × n + 60.
    for (let lsn = 1; lsn <= 20_000; lsn += 1) {
      nowMs = 100 * lsn;
      timeline.begin(lsn - 1);
      nowMs += 60;
      timeline.end();
    }
  });

  it("counts a write's own sync and the rest of the one before it, but no later one", () => {
    expect(timeline.timesOf(19_001, 1_900_050)).to.deep.equal({ durableMs: 1_900_160, diskMs: 70 });
  });

  it('counts nothing for an answer that rests on an earlier write', () => {
    expect(timeline.timesOf(5, 1_900_050)).to.deep.equal({ durableMs: 1_900_050, diskMs: 0 });
  });

  it('counts a sync that still hangs', () => {
    timeline.begin(20_000);
    nowMs += 3_000;
    expect(timeline.timesOf(Infinity, nowMs - 3_000)).to.deep.equal({ durableMs: nowMs, diskMs: 3_000 });
  });
});
