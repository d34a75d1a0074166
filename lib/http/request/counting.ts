/** What an increment asks for beside its key. */
import { ShiplogError, unexpectedText } from '../../base/errors.ts';
import { parseTtl } from '../../base/expiry.ts';
import { COUNT_EXPECTED, type Increment, parseCount } from '../../base/increment.ts';
import type { Query } from './query.ts';

export type Counting = Omit<Increment, 'kind' | 'key'>;

/** The names of its parameters. */
export const COUNTING_PARAMETERS = ['by', 'max', 'ttl'] as const;

/** @throws ShiplogError `bad-request`. */
export function countingOf(query: Query): Counting {
  const [by, max, ttl] = COUNTING_PARAMETERS.map((name) => query.get(name));
  return { by: by === undefined ? 1n : countIn('by', by), ...(max !== undefined && { max: countIn('max', max) }), ...(ttl !== undefined && lifetimeIn('ttl', ttl)) };
}

/** Of the key that an increment makes. @param name for the message. @throws ShiplogError `bad-request`. */
export function lifetimeIn(name: string, text: string): Pick<Increment, 'ttlMs'> {
  const expiry = parseTtl(name, text);
  if (expiry === 'keep') throw new ShiplogError('bad-request', `${name} is keep, expected how long a new key lives: one that exists keeps its deadline anyway`);
  return expiry === undefined ? {} : { ttlMs: expiry.ttlMs };
}

/** @param name for the message. */
export function countIn(name: string, text: string): bigint {
  const count = parseCount(text);
  if (count === undefined) throw unexpectedText(name, text, COUNT_EXPECTED);
  return count;
}
