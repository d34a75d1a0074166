/** Reads the zone of a time on the command line, and applies this machine's zone where there is no offset. */
import { InvalidArgumentError } from 'commander';
import { mentionsTime } from './english-dates.ts';

export interface ZoneAndRest {
  readonly offsetMs?: number;
  /** An abbreviation such as CET. It is absent if the offset is known. */
  readonly name?: string;
  /** The text without the zone. */
  readonly rest: string;
}

const OFFSET = /(?:^|,? )(?:(?:UTC|GMT) ?)?([+-])(\d\d)(?::?(\d\d))?(?= |$)/i;
/** "UTC+1" is refused, because POSIX gives its sign the opposite meaning. "UTC+0" leaves no doubt. */
const UTC = /(?:^|,? )(?:Z|(?:UTC|GMT)(?: ?[+-]0(?::00)?)?)(?= |$)/gi;
const NAME = / ([A-Z]{2,5})(?= |$)/;
const ZONE_IN_PARENTHESES = / ?\(([A-Z]{2,5}|ChST|utc|gmt|(?:UTC|GMT)? ?[+-][\d:]+)\)/g;
/** JavaScript ends a date with the name of its offset, in the user's language. */
const JAVASCRIPT_COMMENT = /(?<=GMT[+-]\d{4}) \([^()]+\)$/;
/** Go and mail programs print the zone's name after its offset. Any other word there belongs to the day. */
const NAME_OF_OFFSET = /^ (?!SAT|SEPT|OCT|LAST)(?:[A-Z]{1,4}T|ChST|UTC|MSK|WIB|WITA)(?= |$)/;
/** A comment such as "(New York)" may name the offset too. */
const COMMENT_ON_OFFSET = /^ \([a-z ]+\)(?= |$)/i;
const WORDS_IN_PARENTHESES = /\([a-z ]+\)/gi;
const OFFSET_CALLED_UTC = /[+-][0:]*[1-9][\d:]* \((?:UTC|GMT)\)/;

/** Each locale knows only the abbreviations that are common in its country. */
const NAMING_LOCALES = ['en-US', 'en-GB', 'en-IE', 'en-CA', 'en-AU', 'en-IN', 'en-ZA', 'en-HK', 'ja', 'id'];

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

/**
 * Takes the zone out of the text that follows a time of day.
 * @throws InvalidArgumentError if the offset is invalid.
 */
export function splitZone(typed: string): ZoneAndRest {
  if (OFFSET_CALLED_UTC.test(typed)) throw new InvalidArgumentError('Expected UTC or an offset, not both.');
  // A comment such as "(in the evening)" names no zone, so it must not be dropped.
  if (typed.match(WORDS_IN_PARENTHESES)?.some(mentionsTime)) return { rest: typed };
  const text = typed.replace(JAVASCRIPT_COMMENT, '').replaceAll(ZONE_IN_PARENTHESES, ' $1');
  const offset = OFFSET.exec(text);
  if (offset !== null) {
    const after = text
      .slice(offset.index + offset[0].length)
      .replace(NAME_OF_OFFSET, '')
      .replace(COMMENT_ON_OFFSET, '');
    const offsetMs = offsetMsOf(offset);
    const rest = text.slice(0, offset.index) + after;
    // The same zone may be given twice, as in Go's "+0300 +03".
    const second = splitZone(rest);
    return { offsetMs, rest: second.offsetMs === offsetMs ? second.rest : rest };
  }
  const withoutUtc = text.replaceAll(UTC, '');
  if (withoutUtc !== text) return { offsetMs: 0, rest: withoutUtc };
  const name = NAME.exec(text)?.[1];
  return name === undefined ? { rest: text } : { name, rest: text.replace(NAME, '') };
}

/**
 * Returns the instant at which a local clock shows a reading. When daylight saving time begins or ends, a
 * clock skips some readings or shows them twice. A guess would then be wrong by an hour, so this throws.
 * @param name has to be that of the local zone, because abbreviations such as CST and IST have several meanings.
 */
export function fromLocalTime(readingMs: number, name: string | undefined): number {
  const offsetsMs = new Set([localOffsetMs(readingMs - DAY_MS), localOffsetMs(readingMs + DAY_MS)]);
  const fitting = [...offsetsMs]
    .map((offsetMs) => readingMs - offsetMs)
    .filter((wallMs) => wallMs + localOffsetMs(wallMs) === readingMs)
    .filter((wallMs) => name === undefined || isLocalName(name, wallMs));
  if (fitting.length === 1) return fitting[0]!;
  if (name !== undefined) {
    throw new InvalidArgumentError(
      `${name} is not known as this machine's time zone on that day. Write its offset from UTC, such as +01:00.`,
    );
  }
  throw new InvalidArgumentError(
    `This local time ${fitting.length === 0 ? 'was skipped' : 'occurred twice'} when the clocks changed. ` +
      'Add its offset from UTC, such as +01:00.',
  );
}

export function localOffsetMs(wallMs: number): number {
  return -new Date(wallMs).getTimezoneOffset() * MINUTE_MS;
}

function offsetMsOf([, sign, hours, minutes = '0']: RegExpExecArray): number {
  if (Number(hours) > 23 || Number(minutes) > 59) {
    throw new InvalidArgumentError('Expected an offset like +01:00.');
  }
  return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * MINUTE_MS;
}

function isLocalName(name: string, wallMs: number): boolean {
  return NAMING_LOCALES.some((locale) =>
    new Intl.DateTimeFormat(locale, { timeZoneName: 'short' })
      .formatToParts(wallMs)
      .some(({ value }) => value === name),
  );
}
