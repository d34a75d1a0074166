/**
 * Reads days and ages in English, with chrono-node. That library searches prose for dates, and guesses what
 * is missing. So a result counts only if it covers the whole text, and the text leaves nothing to guess.
 */
import { createRequire } from 'node:module';
import type { Chrono, ParsedComponents } from 'chrono-node';
import { InvalidArgumentError } from 'commander';

/** An age consists of whole amounts, because the library rounds fractions of larger units. */
const AGE =
  /^(?:(?:half an hour|(?:\d+ ?|[a-z]+ )(?:s|sec|second|m|min|minute|h|hr|hour|d|day|w|week)s?)(?:,? (?:and )?)?)+ago$/i;
/** The library takes "few" for 3, and keeps only the last amount of a unit that is repeated. */
const INEXACT_AGE = /few|couple|several|half(?! an hour)|[\d ]([smhdw]).*\d ?\1/i;
/** The library counts on the local clock, so ages count from a day that is far from any change of the clocks. */
const AGE_REFERENCE_MS = Date.parse('2023-02-15T12:00Z');
/** These words name no single day in the past, or change the meaning of the time beside them. */
const INEXACT_DAY = /few|couple|several|half|morning|noon|evening|night|week|month|year|next|this/i;
const DAY_AND_MONTH_IN_DIGITS = /(?:^| )\d\d?[./-]\d/;
/** The library reads the second of two short numbers as a year. */
const TWO_SHORT_NUMBERS = /^\D*\d\d?\D+\d\d?\D*$/;
const WEEK_MS = 7 * 86_400_000;

/** Reads a text like "half an hour ago". Returns undefined if it names no exact age. */
export function parseEnglishAgeMs(text: string): number | undefined {
  const found = AGE.test(text) && !INEXACT_AGE.test(text) ? parseWhole(text, AGE_REFERENCE_MS) : undefined;
  return found && AGE_REFERENCE_MS - found.date().getTime();
}

/**
 * Reads a text like "yesterday" or "Tue Jan 5 2027". `today` and the result have the form 2027-01-05.
 * @returns undefined if the text names no single day.
 * @throws InvalidArgumentError if it could mean two days.
 */
export function parseEnglishDay(text: string, today: string): string | undefined {
  if (DAY_AND_MONTH_IN_DIGITS.test(text)) {
    throw new InvalidArgumentError(
      'The order of day and month differs by country: write the date like 2027-01-05.',
    );
  }
  if (INEXACT_DAY.test(text) || TWO_SHORT_NUMBERS.test(text)) return undefined;
  const found = parseWhole(text, Date.parse(`${today}T12:00Z`));
  if (found === undefined || found.isCertain('hour')) return undefined;
  const date = found.date();
  const day = dayOf(date.getTime());
  if (!found.isCertain('day')) {
    if (!found.isCertain('weekday') || found.isCertain('month')) return undefined;
    // The library takes the nearest such weekday, but a moment is in the past.
    return day > today ? dayOf(date.getTime() - WEEK_MS) : day;
  }
  if (found.isCertain('weekday') && found.get('weekday') !== date.getUTCDay()) {
    throw new InvalidArgumentError(`${day} is on another day of the week.`);
  }
  if (day > today && !/\d{4}/.test(text)) {
    throw new InvalidArgumentError(`${day} is in the future: write the date with its year.`);
  }
  return day;
}

/** Returns the day of a time in UTC, in the form 2027-01-05. */
export function dayOf(wallMs: number): string {
  return new Date(wallMs).toISOString().slice(0, 'YYYY-MM-DD'.length);
}

/** Returns true if any of the words names a day or a time of day. */
export function mentionsTime(words: string): boolean {
  return /\b[ap]m\b/i.test(words) || loadParser().parse(words).length > 0;
}

function parseWhole(text: string, nowMs: number): ParsedComponents | undefined {
  const parser = loadParser().clone();
  // These refiners would consume a zone that nothing applies. Without them, a text with a zone is refused.
  parser.refiners = parser.refiners.filter(
    (refiner) => !refiner.constructor.name.startsWith('ExtractTimezone'),
  );
  const [result] = parser.parse(text, { instant: new Date(nowMs), timezone: 0 });
  return result?.text === text && !result.end ? result.start : undefined;
}

/** The library takes a while to load, and most moments do without it. */
function loadParser(): Chrono {
  return (createRequire(import.meta.url)('chrono-node/en') as { readonly casual: Chrono }).casual;
}
