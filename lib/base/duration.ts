/** Maps each unit of time to its length in milliseconds. The units appear in durations such as `30s`. */
export const DURATION_UNITS: ReadonlyMap<string, number> = new Map([
  ['ms', 1],
  ['s', 1_000],
  ['min', 60_000],
  ['m', 60_000],
  ['h', 3_600_000],
  ['d', 86_400_000],
]);

/**
 * Parses a duration such as `30s`.
 * @returns one of:
 * - a number: the duration in milliseconds, possibly with a fraction
 * - a string, if the text is invalid: a hint to append to the error message, or '' if there is no hint
 */
export function parseDuration(text: string): number | string {
  const match = /^(\d{1,15}(?:\.\d{1,9})?) ?([A-Za-z]*)$/.exec(text);
  if (match === null) return '';
  const [, number, unit] = match;
  const factor = DURATION_UNITS.get(unit!);
  if (factor !== undefined) return Number(number) * factor;
  return unit === '' ? `: a number needs its unit, ${number}s or ${number}ms` : '';
}
