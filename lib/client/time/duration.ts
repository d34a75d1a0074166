import { CodedError } from '../../base/coded-error.ts';
import { parseDuration } from '../../base/duration.ts';

/** @throws ShiplogError `bad-request` unless the text is a duration like `30s`. */
export function msOf(duration: string): number {
  const ms = parseDuration(duration);
  if (typeof ms === 'string') {
    throw new CodedError('bad-request', `got ${duration}, expected a duration like 30s${ms}`);
  }
  return ms;
}
