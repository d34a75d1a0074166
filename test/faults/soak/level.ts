/**
 * Decides whether a figure has levelled off. The first third of a run is its warm-up. The mean of the last
 * third may exceed that of the middle third by a tenth, or by a small amount if that is more. A median would
 * jump between the two levels that a node has as primary and as replica.
 */
import { MIB } from '../../../lib/base/limits.ts';

const GROWTH_SHARE_MAX = 0.1;
const NOISE = { bytes: MIB, count: 4 };
const SAMPLES_PER_THIRD_MIN = 8;
/** A minute of samples. A bound is enforced in the background, so a figure may pass it for a moment. */
const SAMPLES_OUTSIDE_MAX = 4;

export type Unit = keyof typeof NOISE;

/** Samples at even intervals. A sample that could not be taken is null. */
export type Series = readonly (number | null)[];

export type Level =
  | { readonly verdict: 'too few samples' }
  | { readonly verdict: 'level' | 'grows'; readonly middle: number; readonly last: number };

export interface Range {
  readonly min: number;
  readonly max: number;
}

export function judgeLevel(series: Series, unit: Unit): Level {
  const third = series.length / 3;
  const middle = meanOf(series.slice(third, 2 * third));
  const last = meanOf(series.slice(2 * third));
  if (middle === undefined || last === undefined) return { verdict: 'too few samples' };
  const growthMax = Math.max(GROWTH_SHARE_MAX * middle, NOISE[unit]);
  return { verdict: last - middle > growthMax ? 'grows' : 'level', middle, last };
}

/** Judges a figure that has a known bound. Such a figure may swing within its range as it likes. */
export function judgeRange(
  series: Series,
  { min, max }: Range,
): 'in range' | 'out of range' | 'too few samples' {
  const values = series.filter((value) => value !== null);
  if (values.length < series.length / 2) return 'too few samples';
  let outsideCount = 0;
  for (const value of values) {
    outsideCount = value < min || value > max ? outsideCount + 1 : 0;
    if (outsideCount > SAMPLES_OUTSIDE_MAX) return 'out of range';
  }
  return 'in range';
}

function meanOf(series: Series): number | undefined {
  const values = series.filter((value) => value !== null);
  if (values.length < Math.max(SAMPLES_PER_THIRD_MIN, series.length / 2)) return undefined;
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}
