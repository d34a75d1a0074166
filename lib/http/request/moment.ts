/** Parses the parameters that name a moment in the cluster's past. */
import { parseDuration } from '../../base/duration.ts';
import { unexpectedText } from '../../base/errors.ts';
import { parseIsoTime } from '../../protocol/expiry.ts';
import { parsePosition } from '../../protocol/position.ts';
import type { RequestedMoment } from '../../services/past/past-api.ts';
import type { Query } from './query.ts';

export const MOMENT_EXPECTED =
  'a time with its zone like 2027-01-05T09:30:00Z, a position like 1.c04d-42, or an age like "5min ago"';

/**
 * Returns a moment parameter, or undefined if it is absent.
 * @throws ShiplogError `bad-request`.
 */
export function momentIn(query: Pick<Query, 'get'>, name: string): RequestedMoment | undefined {
  const text = query.get(name);
  if (text === undefined) return undefined;
  const position = parsePosition(text);
  if (position !== undefined) return { kind: 'position', position };
  // The plus sign of a time zone arrives as a space unless the client has escaped it.
  const wallMs = parseIsoTime(text.replace(/ (?=\d\d:\d\d$)/, '+'));
  if (wallMs !== undefined && hasRealDay(text)) return { kind: 'time', wallMs };
  const ageMs = parseDuration(/^(.+) ago$/.exec(text)?.[1] ?? '');
  if (typeof ageMs === 'string') throw unexpectedText(name, text, `${MOMENT_EXPECTED}${ageMs}`);
  return { kind: 'age', ageMs: Math.ceil(ageMs) };
}

/** JavaScript reads February 30 as a day of March, which would send an undo to another day. */
function hasRealDay(isoTime: string): boolean {
  const day = isoTime.slice(0, 'YYYY-MM-DD'.length);
  return new Date(day).toISOString().startsWith(day);
}
