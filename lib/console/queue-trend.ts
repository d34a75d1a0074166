/** Tells from the lengths that the page has seen whether a queue grows. */

export interface LengthSample {
  readonly timeMs: number;
  readonly length: number;
}

export interface Trend {
  readonly direction: 'growing' | 'shrinking' | 'steady';
  readonly changePerMinute: number;
}

const WINDOW_MS = 60_000;
const SAMPLES_MIN = 4;

/**
 * Judges the last minute. The length of a healthy queue jumps about, so a queue grows only if all lengths in the last
 * third are above all in the first.
 * @returns undefined while the samples are too few.
 */
export function trendOf(samples: readonly LengthSample[]): Trend | undefined {
  const recent = samples.filter(({ timeMs }) => timeMs >= samples.at(-1)!.timeMs - WINDOW_MS);
  if (recent.length < SAMPLES_MIN) return undefined;
  const lengths = recent.map(({ length }) => length);
  const third = Math.max(2, Math.floor(lengths.length / 3));
  const [early, late] = [lengths.slice(0, third), lengths.slice(-third)];
  const [first, last] = [recent[0]!, recent.at(-1)!];
  const changePerMinute = (60_000 * (last.length - first.length)) / (last.timeMs - first.timeMs);
  if (Math.min(...late) > Math.max(...early)) return { direction: 'growing', changePerMinute };
  if (Math.max(...late) < Math.min(...early)) return { direction: 'shrinking', changePerMinute };
  return { direction: 'steady', changePerMinute };
}
