/** What requests say of a key's deadline, and what becomes of it. */
import { parseDuration } from '../base/duration.ts';
import { ShiplogError, unexpectedText } from '../base/errors.ts';
import { kindOf } from './json-document.ts';

/** `keep`: the deadline that the key has. Without any, a write makes its key permanent. */
export type Expiry = { readonly ttlMs: number } | 'keep';

/** A century: what is later is a mistake, and a date beyond year 9999 no clock can show. */
const TTL_MS_MAX = 100 * 365 * 86_400_000;
const EXPECTED = 'a duration like 500ms, 30s, 5min, 1.5h or 7d, or keep, or never';

/**
 * Of a parameter `ttl`; undefined = never.
 * @param name for messages.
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
 * Of a field `expires`, in ms since 1970.
 * @throws ShiplogError `bad-request`.
 */
export function parseDeadline(name: string, value: unknown): number {
  const ms = typeof value === 'string' && ISO_TIME.test(value) ? Date.parse(value) : Number.NaN;
  if (Number.isNaN(ms) || ms < 0) {
    throw new ShiplogError(
      'bad-request',
      `${name} is ${typeof value === 'string' ? JSON.stringify(value.slice(0, 100)) : kindOf(value)}, ` +
        'expected a time with its zone, like "2026-12-23T10:30:00Z"',
    );
  }
  return ms;
}

/** Without a zone, a time would be another one on every machine. */
const ISO_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)$/;
