/** Parses the parameters of an increment. */
import { ShiplogError, unexpectedText } from '../../base/errors.ts';
import { parseTtl } from '../../protocol/expiry.ts';
import { COUNT_EXPECTED, type Increment, parseCount, parseWindow } from '../../protocol/increment.ts';
import type { Query } from './query.ts';

export type Counting = Omit<Increment, 'kind' | 'key'>;

/** The names of the query parameters that only an increment takes. */
export const COUNTING_PARAMETERS = ['by', 'max', 'ttl', 'window'] as const;

/** @throws ShiplogError `bad-request`. */
export function countingOf(query: Query): Counting {
  const [by, max, ttl, window] = COUNTING_PARAMETERS.map((name) => query.get(name));
  return {
    by: by === undefined ? 1n : countIn('by', by),
    ...(max !== undefined && { max: countIn('max', max) }),
    ...lifetimeIn({ ttl, window }),
  };
}

/**
 * Parses the `ttl` and `window` parameters of an increment, which say when the counter expires. At most one
 * of them may be given.
 * @param where text that error messages put in front of the parameter's name.
 * @throws ShiplogError `bad-request`.
 */
export function lifetimeIn(
  { ttl, window }: Readonly<Record<'ttl' | 'window', string | undefined>>,
  where = '',
): Pick<Increment, 'ttlMs' | 'windowMs'> {
  if (ttl !== undefined && window !== undefined) {
    throw new ShiplogError(
      'bad-request',
      `${where}ttl and ${where}window are both there, expected one of them`,
    );
  }
  if (window !== undefined) return { windowMs: parseWindow(`${where}window`, window) };
  const expiry = ttl === undefined ? undefined : parseTtl(`${where}ttl`, ttl);
  if (expiry === 'keep') {
    const expected = 'how long a new key lives: one that exists keeps its deadline anyway';
    throw new ShiplogError('bad-request', `${where}ttl is keep, expected ${expected}`);
  }
  return expiry === undefined ? {} : { ttlMs: expiry.ttlMs };
}

/** Parses an integer parameter. `name` appears in the error message. */
export function countIn(name: string, text: string): bigint {
  const count = parseCount(text);
  if (count === undefined) throw unexpectedText(name, text, COUNT_EXPECTED);
  return count;
}
