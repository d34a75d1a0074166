/** Parses and runs range queries on sorted sets: by rank, by score, and by member name (lexicographic). */
import { parseIndexRange, parseInteger, syntaxError } from './command.ts';
import type { Argv } from '../resp/argv.ts';
import { type Bytes, ReplyError } from '../resp/reply.ts';
import type { MemberMap } from '../stored/member-map.ts';
import { ALL_SCORES, type Span } from '../stored/score-order.ts';
import { type Limit, type NameSpan, type Scored, merge } from '../stored/sorted-run.ts';

/** A parsed range query. It returns the matching members of a sorted set, in the order of the reply. */
export type Range = (members: MemberMap<'zset'>) => Scored[];

export interface RangeKind {
  readonly by: 'rank' | 'score' | 'name';
  readonly isReversed: boolean;
}

const NO_LIMIT: Limit = { offset: 0, count: Infinity, isReversed: false };
const NO_SCORES: Span = { minScore: Infinity, maxScore: -Infinity };
const DECIMAL = /^[+-]?(\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
const INFINITE = /^[+-]?inf(?:inity)?$/i;

export function parseScore(text: Bytes, message = 'ERR value is not a valid float'): number {
  const score = numberOf(text);
  const hasOverflowed = !Number.isFinite(score) && !INFINITE.test(text);
  const hasUnderflowed = score === 0 && /^[^e]*[1-9]/i.test(text);
  if (Number.isNaN(score) || hasOverflowed || hasUnderflowed) {
    throw new ReplyError(message);
  }
  return score;
}

/** Parses an inclusive range of ranks. The query reads the set from the nearer end. */
export function rankRange(startText: Bytes, stopText: Bytes, isReversed = false): Range {
  const rangeIn = parseIndexRange(startText, stopText);
  return (members) => {
    const { size } = members;
    const { start, end } = rangeIn(size);
    const selection = { span: ALL_SCORES, count: end - start };
    if (end <= size - start) return members.order.select({ ...selection, offset: start, isReversed });
    return members.order.select({ ...selection, offset: size - end, isReversed: !isReversed }).reverse();
  };
}

/**
 * Returns the `count` lowest members in ascending order, or with `isReversed` the highest in descending
 * order.
 */
export function membersAtEnd(members: MemberMap<'zset'>, count: number, isReversed: boolean): Scored[] {
  return members.order.select({ span: ALL_SCORES, offset: 0, count, isReversed });
}

export function scoreRange(minText: Bytes, maxText: Bytes): Range {
  const span = parseSpan(minText, maxText);
  return (members) => members.order.select({ span, offset: 0, count: Infinity, isReversed: false });
}

/** Parses a range of scores. A bound that begins with `(` is exclusive. */
export function parseSpan(minText: Bytes, maxText: Bytes): Span {
  const min = parseBound(minText);
  const max = parseBound(maxText);
  if ((min.isOpen && min.score === Infinity) || (max.isOpen && max.score === -Infinity)) return NO_SCORES;
  return {
    minScore: min.isOpen ? nextAbove(min.score) : min.score,
    maxScore: max.isOpen ? -nextAbove(-max.score) : max.score,
  };
}

/** Parses a lexicographic range, as in ZRANGEBYLEX. Redis defines the result only if all scores are equal. */
export function nameRange(minText: Bytes, maxText: Bytes, limit = NO_LIMIT): Range {
  const names = parseNameSpan(minText, maxText);
  return (members) => merge(members.order.slicesOf(names), limit);
}

export function parseNameSpan(minText: Bytes, maxText: Bytes): NameSpan {
  return { isBeforeStart: parseNameBound(minText, 'min'), isBeforeEnd: parseNameBound(maxText, 'max') };
}

/**
 * Parses `start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]`.
 * @param fixed the kind of range, if the command's name implies it, as ZRANGEBYSCORE does. BYSCORE, BYLEX and
 *   REV are then rejected.
 */
export function parseRangeQuery(
  [start, stop, ...options]: Argv,
  fixed: RangeKind | undefined,
  { allowsScores = true } = {},
): { readonly range: Range; readonly hasScores: boolean } {
  let { by, isReversed } = fixed ?? { by: 'rank', isReversed: false };
  let hasScores = false;
  let offset = 0;
  let count = -1;
  for (let index = 0; index < options.length; index += 1) {
    const name = options[index]!.toUpperCase();
    if (name === 'WITHSCORES' && allowsScores) hasScores = true;
    else if (name === 'LIMIT' && index + 2 < options.length) {
      offset = Number(parseInteger(options[index + 1]!));
      count = Number(parseInteger(options[index + 2]!));
      index += 2;
    } else if (fixed !== undefined) throw syntaxError();
    else if (name === 'REV' && !isReversed) isReversed = true;
    else if (name === 'BYSCORE' && by === 'rank') by = 'score';
    else if (name === 'BYLEX' && by === 'rank') by = 'name';
    else throw syntaxError();
  }
  if (by === 'rank' && count !== -1) {
    throw new ReplyError(
      'ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX',
    );
  }
  if (by === 'name' && hasScores) {
    throw new ReplyError('ERR syntax error, WITHSCORES not supported in combination with BYLEX');
  }
  if (by === 'rank') return { range: rankRange(start!, stop!, isReversed), hasScores };
  const [min, max] = isReversed ? [stop!, start!] : [start!, stop!];
  const part = { offset, count: count < 0 ? Infinity : count, isReversed };
  const range = by === 'score' ? partOfSpan(parseSpan(min, max), part) : nameRange(min, max, part);
  return { range: (members) => (offset < 0 ? [] : range(members)), hasScores };
}

function partOfSpan(span: Span, part: Limit): Range {
  return (members) => members.order.select({ span, ...part });
}

/**
 * Parses a lexicographic bound: `-`, `+`, `[name` (inclusive) or `(name` (exclusive).
 * @returns a predicate that is true for the members that sort before the bound.
 */
function parseNameBound(text: Bytes, side: 'min' | 'max'): (name: Bytes) => boolean {
  if (text === '-' || text === '+') return () => text === '+';
  if (!/^[[(]/.test(text)) throw new ReplyError('ERR min or max not valid string range item');
  const bound = text.slice(1);
  const liesBehindName = text.startsWith('[') === (side === 'max');
  return liesBehindName ? (name) => name <= bound : (name) => name < bound;
}

/**
 * Returns the next representable double above `score`. This relies on the bits of a double, read as an
 * integer, increasing with its magnitude.
 */
function nextAbove(score: number): number {
  if (score === 0) return Number.MIN_VALUE;
  const double = Float64Array.of(score);
  new BigInt64Array(double.buffer)[0]! += score > 0 ? 1n : -1n;
  return double[0]!;
}

function parseBound(text: Bytes): { readonly score: number; readonly isOpen: boolean } {
  const isOpen = text.startsWith('(');
  const digits = isOpen ? text.slice(1) : text;
  const score = digits === '' ? 0 : numberOf(digits.trimStart());
  if (Number.isNaN(score)) throw new ReplyError('ERR min or max is not a float');
  return { score, isOpen };
}

function numberOf(text: Bytes): number {
  if (INFINITE.test(text)) return text.startsWith('-') ? -Infinity : Infinity;
  return DECIMAL.test(text) ? Number(text) : Number.NaN;
}
