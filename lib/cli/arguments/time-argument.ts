/**
 * Parses a time as programs print it and people say it. The time of day and its zone are read here, because
 * chrono-node misreads them: it takes .25 s for 25 ms, and loses the offsets of git, Go and PostgreSQL. All the
 * rest of the text has to name the day.
 *
 *   Tue Jan 5 09:30:15 CET 2027     day "Tue Jan 5 2027", time of day "09:30:15", zone "CET"
 */
import { InvalidArgumentError } from 'commander';
import { dayOf, parseEnglishDay } from './english-dates.ts';
import { fromLocalTime, localOffsetMs } from './time-zone.ts';

const EXPECTED =
  'Expected "5min ago", 09:30, "yesterday 14:00", 2027-01-05T09:30:00Z or a position like 1.c04d-42.';

const ISO_DAY = /^\d{4}-\d\d-\d\d$/;
const UNIX_TIME = /^@\d{1,10}(?:\.\d+)?$/;
const DAY_AND_MONTH_IN_DIGITS = /(?:^| )\d\d?[./-]\d/;
/** Go prints the zone a second time, as in "+0800 CST" and "+0300 +03". */
const GO_ZONE_NAME = /(?<=^\d{4}-\d\d-\d\d [\d:.]+ ([+-]\d\d)(\d\d)) (?:[A-Z]{3,5}|ChST|\1\2?)$/;
const TIME_OF_DAY = new RegExp(
  [
    // A web server's log has a colon between the year and the hour.
    /(?:^|,? |(?<=\d)[Tt]|(?<=\/\d{4}):)(?:[Aa]t )?/,
    /(?<hour>\d\d?)(?=:\d\d| ?[AaPp]\.?[Mm]\b)/,
    /(?::(?<minute>\d\d)(?::(?<second>\d\d)(?:[.,](?<fraction>\d+))?)?)?/,
    /(?: ?(?<half>[AaPp])\.?[Mm]\.?)?/,
    // git has the year between the time and the offset.
    /(?<year> \d{4})?/,
    // "UTC+1" is refused, because POSIX gives its sign the opposite meaning.
    /(?:(?: ?| UTC| GMT)(?<offset>[+-]\d\d(?::?\d\d)?)| ?(?<utc>[Zz]|UTC|utc|GMT|gmt)| (?<name>[A-Z]{2,5}))?/,
    /(?= |$)/,
  ]
    .map(({ source }) => source)
    .join(''),
);

/**
 * @param nowMs decides which day is today.
 * @throws InvalidArgumentError, which says what to write instead.
 */
export function parseTime(typed: string, nowMs: number): number {
  if (UNIX_TIME.test(typed)) return Math.floor(Number(`${typed.slice(1)}e3`));
  const text = typed.replace(/\bnoon\b/i, '12:00').replace(GO_ZONE_NAME, '');
  const time = TIME_OF_DAY.exec(text);
  if (time === null) throw new InvalidArgumentError(adviceWithoutTime(text));
  const { year = '', utc, offset = utc && '+00', name } = time.groups!;
  const offsetMs = offset === undefined ? undefined : offsetMsOf(offset);
  const dayText = text.replace(TIME_OF_DAY, year).trim();
  // "9:30-10" and "yesterday 9:30-10:30" are spans of time, and have no offset.
  const mayHaveOffset = dayText === '' ? /\d\d:?\d\d$/.test(text) : /\d{4}/.test(dayText);
  if ((offsetMs ?? 0) < 0 && !mayHaveOffset) {
    throw new InvalidArgumentError(
      'Expected one time. With an offset from UTC, write the date with its year.',
    );
  }
  const day = parseDay(dayText, dayOf(nowMs + (offsetMs ?? localOffsetMs(nowMs))));
  const asUtc = `${day}T${isoTimeOf(time.groups!)}Z`;
  const readingMs = Date.parse(asUtc);
  // `Date.parse` turns February 30 into a day of March, so the result has to be compared with the text.
  if (Number.isNaN(readingMs) || new Date(readingMs).toISOString() !== asUtc) {
    throw new InvalidArgumentError(`There is no such date or time. ${EXPECTED}`);
  }
  return offsetMs === undefined ? fromLocalTime(readingMs, name) : readingMs - offsetMs;
}

function adviceWithoutTime(text: string): string {
  if (ISO_DAY.test(text)) return `Add the time of day, as in "${text} 09:30".`;
  const unix = /^@?(\d{10})(\d{3})?$/.exec(text);
  if (unix === null) return EXPECTED;
  return `For a Unix time, write @${unix[1]}${unix[2] === undefined ? '' : `.${unix[2]}`}`;
}

function offsetMsOf(offset: string): number {
  const offsetMs = -Date.parse(`1970-01-01T00:00${offset.padEnd('+0000'.length, '0')}`);
  if (Number.isNaN(offsetMs)) throw new InvalidArgumentError('Expected an offset like +01:00.');
  return offsetMs;
}

function parseDay(text: string, today: string): string {
  if (text === '') return today;
  if (DAY_AND_MONTH_IN_DIGITS.test(text)) {
    throw new InvalidArgumentError(
      'The order of day and month differs by country: write the date like 2027-01-05.',
    );
  }
  const withDashes = text.replaceAll(/[./]/g, '-');
  const day = ISO_DAY.test(withDashes) ? withDashes : parseEnglishDay(text, today);
  if (day !== undefined) return day;
  throw new InvalidArgumentError(`${JSON.stringify(text)} is not understood as a day. ${EXPECTED}`);
}

function isoTimeOf(fields: Readonly<Record<string, string | undefined>>): string {
  const { minute = '00', second = '00', fraction = '', half } = fields;
  let hour = Number(fields['hour']);
  if (half !== undefined) {
    if (hour < 1 || hour > 12) {
      throw new InvalidArgumentError('Expected an hour from 1 to 12 before am or pm.');
    }
    hour = (hour % 12) + (half.toLowerCase() === 'p' ? 12 : 0);
  }
  return `${String(hour).padStart(2, '0')}:${minute}:${second}.${fraction.padEnd(3, '0').slice(0, 3)}`;
}
