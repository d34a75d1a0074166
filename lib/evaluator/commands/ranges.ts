/** The order of a sorted set, and its ranges by rank and by score. */
import { parseInteger, parsePlaces, syntaxError } from './command.ts';
import type { Words } from '../resp/words.ts';
import { type Bytes, ReplyError } from '../resp/reply.ts';
import type { MemberMap } from '../stored/member-map.ts';

export type Scored = readonly [name: Bytes, score: number];

/** Selects members, and puts them in order. */
export type Range = (members: MemberMap<'zset'>) => Scored[];

export interface RangeKind {
  readonly isByScore: boolean;
  readonly isReversed: boolean;
}

const DECIMAL = /^[+-]?(\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
const INFINITE = /^[+-]?inf(?:inity)?$/i;

/** Orders by score, and equal scores by the bytes of their members. */
export function compare([name, score]: Scored, [otherName, otherScore]: Scored): number {
  if (score !== otherScore) return score - otherScore;
  return name < otherName ? -1 : Number(name > otherName);
}

export function parseScore(text: Bytes, message = 'ERR value is not a valid float'): number {
  const score = numberOf(text);
  const hasOverflowed = !Number.isFinite(score) && !INFINITE.test(text);
  const hasUnderflowed = score === 0 && /^[^e]*[1-9]/i.test(text);
  if (Number.isNaN(score) || hasOverflowed || hasUnderflowed) {
    throw new ReplyError(message);
  }
  return score;
}

/** Both ranks belong to the range. A negative rank counts from the end. Only the nearer end of the set is read. */
export function rankRange(startText: Bytes, stopText: Bytes, isReversed = false): Range {
  const places = parsePlaces(startText, stopText);
  return (members) => {
    const { size } = members;
    const { start, end } = places(size);
    if (end <= size - start) return membersAtEnd(members, end, isReversed).slice(start);
    return membersAtEnd(members, size - start, !isReversed)
      .slice(size - end)
      .reverse();
  };
}

/** Returns the lowest members in rising order, or if `isReversed` the highest in falling order. */
export function membersAtEnd(members: MemberMap<'zset'>, count: number, isReversed: boolean): Scored[] {
  if (count === 0) return [];
  const candidates = members.entriesAtEnd(isReversed ? 'highest' : 'lowest', count, -Infinity, Infinity);
  return firstOf(candidates, count, isReversed);
}

/** A bound that begins with `(` does not belong to the range. The range has at most `count` members. */
export function scoreRange(minText: Bytes, maxText: Bytes, isReversed = false, count = Infinity): Range {
  const min = parseBound(minText);
  const max = parseBound(maxText);
  const reachesMin = (score: number): boolean => (min.isOpen ? score > min.score : score >= min.score);
  const keepsMax = (score: number): boolean => (max.isOpen ? score < max.score : score <= max.score);
  return (members) => {
    if (count === 0) return [];
    const candidates = members
      .entriesAtEnd(isReversed ? 'highest' : 'lowest', count, min.score, max.score)
      .filter(([, score]) => reachesMin(score) && keepsMax(score));
    return firstOf(candidates, count, isReversed);
  };
}

/**
 * start stop [BYSCORE] [REV] [LIMIT offset count] [WITHSCORES]
 * @param fixed is the kind of a command whose name says it, and which then takes neither BYSCORE nor REV.
 */
export function parseRangeQuery(
  [start, stop, ...options]: Words,
  fixed: RangeKind | undefined,
): { readonly range: Range; readonly hasScores: boolean } {
  let { isByScore, isReversed } = fixed ?? { isByScore: false, isReversed: false };
  let hasScores = false;
  let offset = 0;
  let count = -1;
  for (let index = 0; index < options.length; index += 1) {
    const name = options[index]!.toUpperCase();
    if (name === 'WITHSCORES') hasScores = true;
    else if (name === 'LIMIT' && index + 2 < options.length) {
      offset = Number(parseInteger(options[index + 1]!));
      count = Number(parseInteger(options[index + 2]!));
      index += 2;
    } else if (fixed !== undefined) throw syntaxError();
    else if (name === 'REV' && !isReversed) isReversed = true;
    else if (name === 'BYSCORE' && !isByScore) isByScore = true;
    else if (name === 'BYLEX') throw new ReplyError("ERR Shiplog's gateway has no ranges BYLEX");
    else throw syntaxError();
  }
  if (!isByScore && count !== -1) {
    throw new ReplyError(
      'ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX',
    );
  }
  const [min, max] = isReversed ? [stop!, start!] : [start!, stop!];
  if (!isByScore) return { range: rankRange(start!, stop!, isReversed), hasScores };
  const range = scoreRange(min, max, isReversed, count < 0 ? Infinity : offset + count);
  return { range: (members) => (offset < 0 ? [] : range(members).slice(offset)), hasScores };
}

function firstOf(candidates: Scored[], count: number, isReversed: boolean): Scored[] {
  return candidates.sort(isReversed ? (one, other) => compare(other, one) : compare).slice(0, count);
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
