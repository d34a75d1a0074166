/**
 * Reads a day in English, with chrono-node. That library searches prose for dates, and guesses what is vague or
 * missing. So it gets only the forms listed here, and has to read the whole text.
 */
import { createRequire } from 'node:module';
import type { Chrono } from 'chrono-node';
import { InvalidArgumentError } from 'commander';

const WEEKDAY = '(?:mon|tues?|wed|wednes|thu|thurs?|fri|sat|satur|sun)(?:day)?';
const MONTH = String.raw`(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*\.?`;
const DAY_OF_MONTH = String.raw`\d\d?(?:st|nd|rd|th)?`;
const DATE = String.raw`\d{4}-\d\d-\d\d|(?:${MONTH} ${DAY_OF_MONTH}|${DAY_OF_MONTH}[ /-]${MONTH})(?:,?[ /-]\d{4})?`;
const DAY = new RegExp(
  String.raw`^(?:today|yesterday|\d+ days? ago|(?:last )?${WEEKDAY}|(?:${WEEKDAY},? )?(?:${DATE}))$`,
  'i',
);
const WEEK_MS = 7 * 86_400_000;

/**
 * Reads a text like "yesterday" or "Tue Jan 5 2027". `today` and the result have the form 2027-01-05.
 * @returns undefined if the text names no single day.
 * @throws InvalidArgumentError if it could mean two days.
 */
export function parseEnglishDay(text: string, today: string): string | undefined {
  if (!DAY.test(text)) return undefined;
  // The library takes a while to load, and most moments do without it.
  const { casual } = createRequire(import.meta.url)('chrono-node/en') as { readonly casual: Chrono };
  const [result] = casual.parse(text, { instant: new Date(`${today}T12:00Z`), timezone: 0 });
  if (result?.text !== text || result.end) return undefined;
  const found = result.start;
  const date = found.date();
  const day = dayOf(date.getTime());
  if (!found.isCertain('day')) {
    if (found.isCertain('month')) return undefined;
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
