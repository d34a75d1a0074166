/** Applies this machine's time zone to a time that has no offset. */
import { InvalidArgumentError } from 'commander';

/** Each locale knows only the abbreviations that are common in its country. */
const NAMING_LOCALES = ['en-US', 'en-GB', 'en-IE', 'en-CA', 'en-AU', 'en-IN', 'en-ZA', 'en-HK', 'ja', 'id'];

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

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

function isLocalName(name: string, wallMs: number): boolean {
  return NAMING_LOCALES.some((locale) =>
    new Intl.DateTimeFormat(locale, { timeZoneName: 'short' })
      .formatToParts(wallMs)
      .some(({ value }) => value === name),
  );
}
