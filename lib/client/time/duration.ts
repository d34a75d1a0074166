import { CodedError } from '../../base/coded-error.ts';
import { parseDuration } from '../../base/duration.ts';

/**
 * Converts a duration like `30s` to milliseconds.
 * @throws ShiplogError `bad-request`.
 */
export function msOf(duration: string): number {
  const ms = parseDuration(duration);
  if (typeof ms === 'string') {
    throw new CodedError('bad-request', `got ${duration}, expected a duration like 30s${ms}`);
  }
  return ms;
}
