/** Formats numbers and times for the page, and reads such times back. */
import { parseDuration } from '../base/duration.ts';

export function amount(count: number, noun: string): string {
  return `${digits(count)} ${noun}${count === 1 ? '' : 's'}`;
}

export function digits(count: number): string {
  return Math.round(count).toLocaleString('en');
}

/** Formats a time as `2027-01-05 09:30:00` in the browser's zone. Swedish is the locale with that format. */
export function localTime(time: string | Date): string {
  return new Date(time).toLocaleString('sv');
}

/**
 * Converts a local time such as `9:30` or `2027-01-05 09:30:15.250` to ISO 8601. Any other text stays as it is,
 * and the node judges it.
 */
export function momentOf(text: string, now: Date): string {
  const match = /^(?:(\d{4}-\d\d-\d\d) )?(\d?\d:\d\d)(?:(:\d\d)(\.\d{3})?)?$/.exec(text);
  if (match === null) return text;
  const [, day = localTime(now).slice(0, 10), minute, second = ':00', fraction = ''] = match;
  const clock = `${minute!.padStart(5, '0')}${second}`;
  const time = new Date(`${day}T${clock}${fraction}`);
  // A Date turns a time that does not exist, such as February 30, into another one.
  return localTime(time) === `${day} ${clock}` ? time.toISOString() : text;
}

/**
 * Rewrites the times in a node's message in the form that `momentOf` reads. They keep their milliseconds, because
 * the user may paste the earliest time that an undo accepts. Quoted text, such as a key, stays as it is.
 */
export function withLocalTimes(message: string): string {
  return message.replaceAll(
    /"(?:[^"\\]|\\.)*"|(with its zone like \S+Z)|(\d{4}-\d\d-\d\dT[\d:]{8}(\.\d{3})Z)/g,
    (all, example?: string, time?: string, fraction?: string) => {
      if (example !== undefined) return 'like 9:30 or 2027-01-05 09:30';
      return time === undefined ? all : localTime(time) + (fraction === '.000' ? '' : fraction);
    },
  );
}

/**
 * Converts a duration as the page shows it, such as `1h 57m`, to one with a single unit. Any other text stays as it is,
 * and the node judges it.
 */
export function durationOf(text: string): string {
  const parts = text.split(/(?<=[a-z]) *(?=\d)/).map(parseDuration);
  if (parts.length === 1 || !parts.every((ms) => typeof ms === 'number')) return text;
  return `${Math.round(parts.reduce((sum, ms) => sum + ms))}ms`;
}
