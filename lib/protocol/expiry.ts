/** Parses the TTLs and deadlines that requests give for keys. */
import { parseDuration } from '../base/duration.ts';
import { ShiplogError, unexpectedText } from '../base/errors.ts';
import { kindOf } from './json-document.ts';

/** With `keep`, the key keeps its current deadline. A write without an `Expiry` makes the key permanent. */
export type Expiry = { readonly ttlMs: number } | 'keep';

/** A TTL above a century is surely a mistake, and could give a date beyond the year 9999. */
const TTL_MS_MAX = 100 * 365 * 86_400_000;
const EXPECTED = 'a duration like 500ms, 30s, 5min, 1.5h or 7d, or keep, or never';

/**
 * Parses a `ttl` parameter. Returns undefined for `never`.
 * @param name the parameter's name, for error messages.
 * @throws ShiplogError `bad-request`.
 */
export function parseTtl(name: string, text: string): Expiry | undefined {
  if (text === 'never') return undefined;
  if (text === 'keep') return 'keep';
  const ttlMs = parseDuration(text);
  if (typeof ttlMs === 'string') throw unexpectedText(name, text, `${EXPECTED}${ttlMs}`);
  if (ttlMs < 1 || ttlMs > TTL_MS_MAX) {
    throw unexpectedText(name, text, 'from 1ms to 36500d; to keep a key for ever, say never');
  }
  return { ttlMs: Math.ceil(ttlMs) };
}

/**
 * Parses an `expires` field into ms since 1970.
 * @throws ShiplogError `bad-request`.
 */
export function parseDeadline(name: string, value: unknown): number {
  const ms = typeof value === 'string' ? parseIsoTime(value) : undefined;
  if (ms === undefined) {
    throw new ShiplogError(
      'bad-request',
      `${name} is ${typeof value === 'string' ? JSON.stringify(value.slice(0, 100)) : kindOf(value)}, ` +
        'expected a time with its zone, like "2026-12-23T10:30:00Z"',
    );
  }
  return ms;
}

/** Parses an ISO 8601 time with its zone into ms since 1970. Returns undefined for any other text. */
export function parseIsoTime(text: string): number | undefined {
  const fields = ISO_TIME.exec(text)?.groups;
  if (fields === undefined) return undefined;
  const { day = '', time = '', zoneHours = '+00', zoneMinutes = '00' } = fields;
  const ms = Date.parse(`${day}T${time.replace(',', '.')}${zoneHours}:${zoneMinutes}`);
  // `Date.parse` turns February 30 into a day of March.
  const isRealDay = new Date(day).getUTCDate() === Number(day.slice(-2));
  return ms >= 0 && isRealDay ? ms : undefined;
}

/**
 * The zone is required, because the time would otherwise mean a different moment on each machine. The pattern
 * also takes what databases and languages print: a space for the `T` or before the zone, and the zones `+01`,
 * `+0100` and `UTC`.
 */
const ISO_TIME = new RegExp(
  [
    /^(?<day>\d{4}-\d\d-\d\d)[T ]/,
    /(?<time>\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?) ?/,
    /(?:Z|UTC|(?<zoneHours>[+-]\d\d)(?::?(?<zoneMinutes>\d\d))?)$/,
  ]
    .map(({ source }) => source)
    .join(''),
  'i',
);
