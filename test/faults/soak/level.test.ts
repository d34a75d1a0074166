import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import { logObjectCountMax } from './archive-objects.ts';
import { type Unit, judgeLevel, judgeRange } from './level.ts';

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

describe("the soak's rule for a figure with a bound", () => {
  const seriesOf = (valueAt: (minute: number) => number | null): (number | null)[] =>
    Array.from({ length: 360 }, (_, index) => valueAt(index / 4));
  /** Most uploads have about 200 kB. A few are joined, and a few were cut short. */
  const uploadSizes = [
    ...Array.from({ length: 100 }, (_, index) => 180_000 + 400 * index),
    3e6,
    3e6,
    900,
    70,
  ];
  const objects = { min: 0, max: logObjectCountMax(16 * MIB, uploadSizes) };
  const swing = (minute: number): number => 26 + 50 * ((minute % 45) / 45);

  it('passes a count of archive objects that swings slowly, which the rule for levels takes for growth', () => {
    expect(judgeLevel(seriesOf(swing), 'count').verdict).to.equal('grows');
    expect(judgeRange(seriesOf(swing), objects)).to.equal('in range');
  });

  it('fails if one archive object stays behind at each failover, every three minutes', () => {
    const leaking = seriesOf((minute) => swing(minute) + minute / 3 + 2);
    expect(judgeRange(leaking, objects)).to.equal('out of range');
  });

  it('passes a moment beyond the range, but not two minutes', () => {
    const range = { min: 5, max: 10 };
    expect(
      judgeRange(
        seriesOf((minute) => (minute < 1 ? 20 : 7)),
        range,
      ),
    ).to.equal('in range');
    expect(
      judgeRange(
        seriesOf((minute) => (minute < 2 ? 20 : 7)),
        range,
      ),
    ).to.equal('out of range');
    expect(
      judgeRange(
        seriesOf((minute) => (minute < 2 ? 0 : 7)),
        range,
      ),
    ).to.equal('out of range');
  });

  it('does not pass a figure that lacks most samples', () => {
    expect(
      judgeRange(
        seriesOf(() => null),
        objects,
      ),
    ).to.equal('too few samples');
  });
});
