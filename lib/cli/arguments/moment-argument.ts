/** Parses a moment in the past from the command line, as `--to`, `--until` and `--at` take it. */
import { InvalidArgumentError } from 'commander';
import { DURATION_UNITS } from '../../base/duration.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Moment } from '../../protocol/moment.ts';
import { formatPosition, parsePosition } from '../../protocol/position.ts';
import type { CommandContext } from '../command-context.ts';
import { localTime } from '../terminal/local-time.ts';
import { parseTime } from './time-argument.ts';

/** A relative time stays relative, so that a command can count it on the clock that stamped the log. */
export type MomentArgument = Moment | { readonly kind: 'ago'; readonly agoMs: number };

export const MOMENT_HELP = `A moment is one of:
  "5min ago"             also s, h and d, "1h 30min ago", "half an hour ago"
  09:30, 09:30:15        today, in this machine's time zone
  "2027-01-05 09:30"     in this machine's time zone; also "yesterday 2pm", "Jan 5 09:30"
  2027-01-05T09:30:00Z   in UTC, or with an offset such as +01:00
  "$(date)"              the time formats of PostgreSQL, systemd and git also work
  @1799141400            in seconds since 1970
  1.c04d-42              a log position, as printed by a write or by \`shiplog history\``;

const NUMBER_WORDS = 'one two three four five six seven eight nine ten eleven twelve'.split(' ');
const COUNTS = new Map([
  ['half an', 0.5],
  ['an', 1],
  ['a', 1],
  ...NUMBER_WORDS.map((word, index) => [word, index + 1] as const),
]);
const UNITS_MS = new Map([...DURATION_UNITS, ['w', 7 * 86_400_000]]);
const UNIT = 'ms|w|weeks?|d|days?|h|hrs?|hours?|m|mins?|minutes?|s|secs?|seconds?';
const AMOUNT = new RegExp(
  String.raw`(?:(\d+(?:\.\d+)?) ?|(${[...COUNTS.keys()].join('|')}) )(${UNIT})(?:$|,? (?:and )?|(?=\d))`,
  'gy',
);

/** Returns a Commander parser for an option that takes a moment. */
export function momentParser(clock: Clock): (text: string) => MomentArgument {
  return (text) => parseMoment(text, clock.wallMs());
}

/**
 * @param nowMs decides which day a time without a date is on.
 * @throws InvalidArgumentError, which says what to write instead.
 */
export function parseMoment(typed: string, nowMs: number): MomentArgument {
  const text = typed.trim().replaceAll(/\s+/g, ' ');
  const position = parsePosition(text);
  if (position !== undefined) return { kind: 'position', position };
  if (durationMsOf(text) !== undefined) {
    throw new InvalidArgumentError(`Write "${text} ago", with the quotes.`);
  }
  const agoMs = agoMsOf(text);
  const wallMs = agoMs === undefined ? parseTime(text, nowMs) : nowMs - agoMs;
  if (wallMs < 0) throw new InvalidArgumentError('Expected a time after 1970.');
  return agoMs === undefined ? { kind: 'time', wallMs } : { kind: 'ago', agoMs };
}

/** Tells the user which time a flag was understood as. A position leaves no doubt, and is not shown. */
export function showMoment(
  { terminal, environment }: CommandContext,
  flag: string,
  argument: MomentArgument | undefined,
): void {
  const moment = argument && momentAt(argument, environment.clock.wallMs());
  if (moment?.kind !== 'time') return;
  // A node counts a relative time on its own clock.
  terminal.note(`${flag} means ${argument?.kind === 'ago' ? 'about ' : ''}${localTime(moment.wallMs)}`);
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

function agoMsOf(text: string): number | undefined {
  if (/^now$/i.test(text)) return 0;
  const duration = /^(.+) ago$/i.exec(text)?.[1];
  return duration === undefined ? undefined : durationMsOf(duration);
}

/**
 * Adds up amounts such as "1h 30min", whose units have to get smaller. Returns undefined for any other text.
 * chrono-node would misread some: it takes "1w, 30h ago" for a week ago, and "1,5 hours ago" for five hours.
 */
function durationMsOf(text: string): number | undefined {
  let totalMs = 0;
  let readLength = 0;
  let lastUnitMs = Infinity;
  for (const [amount, digits, word, unit] of text.toLowerCase().matchAll(AMOUNT)) {
    const unitMs = UNITS_MS.get(unit!) ?? UNITS_MS.get(unit![0]!)!;
    if (unitMs >= lastUnitMs) return undefined;
    totalMs += unitMs * (word === undefined ? Number(digits) : COUNTS.get(word)!);
    readLength += amount.length;
    lastUnitMs = unitMs;
  }
  return text !== '' && readLength === text.length ? Math.round(totalMs) : undefined;
}
