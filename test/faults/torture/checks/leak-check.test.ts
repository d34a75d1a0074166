import { expect } from 'chai';

import { MIB } from '../../../../lib/base/limits.ts';
import { type MemorySample, judgeMemory } from './leak-check.ts';

/** Returns the samples of a node that gains 8 MiB in its first rounds. */
function samplesOf(rounds: number, leak: { live?: number; other?: number } = {}): MemorySample[] {
  return Array.from({ length: rounds }, (_, round) => ({
    atMs: round * 15_000,
    liveBytes: (35 + Math.min(2 * round, 8) + round * (leak.live ?? 0)) * MIB,
    otherBytes: (60 + 4 * (round % 3) + round * (leak.other ?? 0)) * MIB,
    segmentCount: 32 * round,
  }));
}

describe('the check for leaks', () => {
  it('passes a buffer that fills during the warm-up, and memory that swings', () => {
    expect(judgeMemory(samplesOf(20))).to.include({ isWarm: true, isLeaking: false });
  });

  it('finds objects that add a third of a MiB in each round', () => {
    expect(judgeMemory(samplesOf(20, { live: 0.33 }))).to.include({ isLeaking: true });
  });

  it('finds a leak outside the heap', () => {
    expect(judgeMemory(samplesOf(20, { other: 2 }))).to.include({ isLeaking: true });
  });

  it('finds only a gross leak in a run that ends during the warm-up', () => {
    expect(judgeMemory(samplesOf(2, { live: 10 }))).to.include({ isWarm: false, isLeaking: false });
    expect(judgeMemory(samplesOf(2, { live: 70 }))).to.include({ isWarm: false, isLeaking: true });
  });
});
