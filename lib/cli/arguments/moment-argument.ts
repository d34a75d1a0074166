/** Parses a moment in the past from the command line, as `--to`, `--until` and `--at` take it. */
import { InvalidArgumentError } from 'commander';
import { parseDuration } from '../../base/duration.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Moment } from '../../protocol/moment.ts';
import { formatPosition, parsePosition } from '../../protocol/position.ts';

/** A relative time stays relative, so that a command can count it on the clock that stamped the log. */
export type MomentArgument = Moment | { readonly kind: 'ago'; readonly agoMs: number };

export const MOMENT_HELP = `A moment is one of:
  "5min ago"             also s, h and d
  09:30, 09:30:15        today, in this machine's time zone
  "2027-01-05 09:30"     in this machine's time zone
  2027-01-05T09:30:00Z   in UTC, or with an offset such as +01:00
  1.c04d-42              a position, as writes and \`shiplog history\` print it`;

const EXPECTED = 'Expected "5min ago", 09:30, 2027-01-05T09:30:00Z or a position like 1.c04d-42.';

const UNIT_WORDS = [
  [/(?<=[\d ])(?:secs?|seconds?)$/, 's'],
  [/(?<=[\d ])(?:mins|minutes?)$/, 'min'],
  [/(?<=[\d ])hours?$/, 'h'],
  [/(?<=[\d ])days?$/, 'd'],
] as const;

const TIME =
  /^(?:(?<date>\d{4}-\d\d-\d\d)[T ])?(?<hour>\d\d?):(?<minute>\d\d)(?::(?<second>\d\d)(?:[.,](?<fraction>\d+))?)? ?(?<zone>Z|UTC|[+-]\d\d:?\d\d)?$/;

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

/** Returns a Commander parser for an option that takes a moment. */
export function momentParser(clock: Clock): (text: string) => MomentArgument {
  return (text) => parseMoment(text, clock.wallMs());
}

/**
 * @param nowMs decides which day a time without a date is on.
 * @throws InvalidArgumentError, which says what to write instead.
 */
export function parseMoment(text: string, nowMs: number): MomentArgument {
  const position = parsePosition(text);
  if (position !== undefined) return { kind: 'position', position };
  const isRelative = text.endsWith(' ago');
  const agoMs = durationMsOf(isRelative ? text.slice(0, -' ago'.length) : text);
  if (agoMs === undefined) return { kind: 'time', wallMs: parseTime(text, nowMs) };
  if (!isRelative) throw new InvalidArgumentError(`Write "${text} ago", with the quotes.`);
  if (agoMs > nowMs) throw new InvalidArgumentError('Expected a time after 1970.');
  return { kind: 'ago', agoMs };
}

/** Turns a relative time into an absolute one. */
export function momentAt(argument: MomentArgument, nowMs: number): Moment {
  return argument.kind === 'ago' ? { kind: 'time', wallMs: nowMs - argument.agoMs } : argument;
}

/** Formats a moment for a request. A relative time stays relative, because this machine's clock may be off. */
export function momentParameter(argument: MomentArgument): string {
  if (argument.kind === 'ago') return `${argument.agoMs}ms ago`;
  return argument.kind === 'time'
    ? new Date(argument.wallMs).toISOString()
    : formatPosition(argument.position);
}

function durationMsOf(text: string): number | undefined {
  const withShortUnit = UNIT_WORDS.reduce((rest, [word, unit]) => rest.replace(word, unit), text);
  const durationMs = parseDuration(withShortUnit);
  return typeof durationMs === 'number' ? Math.round(durationMs) : undefined;
}

function parseTime(text: string, nowMs: number): number {
  const fields = TIME.exec(text)?.groups;
  if (fields === undefined) {
    const isDate = /^\d{4}-\d\d-\d\d$/.test(text);
    throw new InvalidArgumentError(isDate ? `Add the time of day, as in "${text} 09:30".` : EXPECTED);
  }
  const { hour, minute, second = '00', fraction = '', zone } = fields;
  const offsetMs = zone === undefined ? undefined : offsetMsOf(zone);
  const date =
    fields['date'] ?? new Date(nowMs + (offsetMs ?? localOffsetMs(nowMs))).toISOString().slice(0, 10);
  const asUtc = `${date}T${hour!.padStart(2, '0')}:${minute}:${second}.${fraction.padEnd(3, '0').slice(0, 3)}Z`;
  const readingMs = Date.parse(asUtc);
  // `Date.parse` turns February 30 into a day of March, so the result has to be compared with the text.
  if (Number.isNaN(readingMs) || new Date(readingMs).toISOString() !== asUtc) {
    throw new InvalidArgumentError(`There is no such date or time. ${EXPECTED}`);
  }
  const wallMs = offsetMs === undefined ? fromLocalTime(readingMs) : readingMs - offsetMs;
  if (wallMs < 0) throw new InvalidArgumentError('Expected a time after 1970.');
  return wallMs;
}

function offsetMsOf(zone: string): number {
  if (zone === 'Z' || zone === 'UTC') return 0;
  const hours = Number(zone.slice(1, 3));
  const minutes = Number(zone.slice(-2));
  if (hours > 23 || minutes > 59) throw new InvalidArgumentError('Expected an offset like +01:00.');
  return (zone.startsWith('-') ? -1 : 1) * (hours * 60 + minutes) * MINUTE_MS;
}

/**
 * Returns the instant at which a local clock shows a reading. When daylight saving time begins or ends, a
 * clock skips some readings or shows them twice. A guess would then be wrong by an hour, so this throws.
 */
function fromLocalTime(readingMs: number): number {
  const offsetsMs = new Set([localOffsetMs(readingMs - DAY_MS), localOffsetMs(readingMs + DAY_MS)]);
  const fitting = [...offsetsMs].filter((offsetMs) => localOffsetMs(readingMs - offsetMs) === offsetMs);
  if (fitting.length === 1) return readingMs - fitting[0]!;
  throw new InvalidArgumentError(
    `This local time ${fitting.length === 0 ? 'was skipped' : 'occurred twice'} when the clocks changed. ` +
      'Add its offset from UTC, such as +01:00.',
  );
}

function localOffsetMs(wallMs: number): number {
  return -new Date(wallMs).getTimezoneOffset() * MINUTE_MS;
}
