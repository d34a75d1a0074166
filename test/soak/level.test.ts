import { expect } from 'chai';
import { MIB } from '../../lib/base/limits.ts';
import { type Unit, judgeLevel } from './level.ts';

describe("the soak's rule for levelling off", () => {
  /** Judges 90 minutes with four samples a minute. */
  function verdictOf(unit: Unit, valueAt: (minute: number) => number | null): string {
    const series = Array.from({ length: 360 }, (_, index) => valueAt(index / 4));
    return judgeLevel(series, unit).verdict;
  }

  it('passes growth that ends within the first third', () => {
    expect(verdictOf('bytes', (minute) => Math.min(minute, 30) * 10 * MIB)).to.equal('level');
  });

  it('passes memory that rises and falls', () => {
    expect(verdictOf('bytes', (minute) => (100 + 10 * (minute % 7)) * MIB)).to.equal('level');
  });

  it('fails a leak of 1 MiB a minute beneath such waves', () => {
    expect(verdictOf('bytes', (minute) => (100 + 10 * (minute % 7) + minute) * MIB)).to.equal('grows');
  });

  it('fails a file that stays open at each failover', () => {
    expect(verdictOf('count', (minute) => 50 + Math.floor(minute / 3))).to.equal('grows');
  });

  it('passes a small count that rises by two', () => {
    expect(verdictOf('count', (minute) => (minute < 60 ? 10 : 12))).to.equal('level');
  });

  it('does not pass a figure that lacks most samples of a third', () => {
    expect(verdictOf('count', (minute) => (minute < 70 ? 10 : null))).to.equal('too few samples');
  });
});
