/** The sessions that fill the table. */
import { randomBytes, randomInt } from 'node:crypto';
import { linesOf } from '../rows/import-lines.ts';
import { hex, scramble } from '../rows/session-keys.ts';
import { DAY_S } from '../rows/sustained-load.ts';

export interface SessionFolder {
  readonly prefix: string;
  readonly count: number;
}

export const FLUSHED_DATABASE = 1;
const VALUE_LENGTH = { min: 200, max: 300 };
/** Values are slices of one random text, which is too long for the archive's compression to profit. */
const TEXT = randomBytes(16_000_000).toString('hex');

/** Divides the sessions into a tenth under a prefix, a tenth in a Redis database, and the rest. */
export function foldersOf(keys: number): Readonly<Record<'prefixed' | 'database' | 'rest', SessionFolder>> {
  const tenth = Math.floor(keys / 10);
  return {
    prefixed: { prefix: 'guest/', count: tenth },
    database: { prefix: `redis/${FLUSHED_DATABASE}/`, count: tenth },
    rest: { prefix: 'session/', count: keys - 2 * tenth },
  };
}

/** Yields the sessions of all folders, mixed. */
export function tableLines(keys: number): AsyncIterable<Buffer> {
  const { prefixed, database, rest } = foldersOf(keys);
  return sessionLines(keys, (index) => {
    const folder = [prefixed, database][index % 10] ?? rest;
    return (index < 10 * prefixed.count ? folder : rest).prefix;
  });
}

/** The ids come in random order, and the times to live are scattered over 12 days. */
export function sessionLines(count: number, prefixAt: (index: number) => string): AsyncIterable<Buffer> {
  return linesOf(count, (index) => {
    const first = scramble(index + 1);
    const start = randomInt(TEXT.length - VALUE_LENGTH.max);
    return {
      key: prefixAt(index) + [first, scramble(first), scramble(~first), scramble(index)].map(hex).join(''),
      value: TEXT.slice(start, start + randomInt(VALUE_LENGTH.min, VALUE_LENGTH.max + 1)),
      ttlS: randomInt(2 * DAY_S, 14 * DAY_S),
    };
  });
}
