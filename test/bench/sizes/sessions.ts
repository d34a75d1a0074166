/** The sessions that fill the table. */
import { randomBytes, randomInt } from 'node:crypto';
import { linesOf } from '../rows/import-lines.ts';
import { hex, scramble } from '../rows/session-keys.ts';
import { DAY_S } from '../rows/sustained-load.ts';

export interface SessionFolder {
  readonly prefix: string;
  readonly count: number;
  /** Times to live are multiples of this. With few different ones, the index of deadlines fills faster. */
  readonly ttlUnitS?: number;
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
    rest: { prefix: 'session/', count: keys - 2 * tenth, ttlUnitS: 3_600 },
  };
}

/**
 * The ids look random, and the times to live are random.
 * @param shuffled lets the ids come in random order, as real sessions do. Key order fills a table faster.
 */
export function sessionLines(
  { prefix, count, ttlUnitS = 1 }: SessionFolder,
  shuffled = false,
): AsyncIterable<Buffer> {
  return linesOf(count, (index) => {
    const first = shuffled ? scramble(index + 1) : Math.floor((index / count) * 2 ** 32);
    const start = randomInt(TEXT.length - VALUE_LENGTH.max);
    return {
      key: prefix + [first, scramble(first), scramble(~first), scramble(index)].map(hex).join(''),
      value: TEXT.slice(start, start + randomInt(VALUE_LENGTH.min, VALUE_LENGTH.max + 1)),
      ttlS: ttlUnitS * randomInt(DAY_S / ttlUnitS, (14 * DAY_S) / ttlUnitS),
    };
  });
}
