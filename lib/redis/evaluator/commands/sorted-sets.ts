import {
  type Arguments,
  type DataCommand,
  type DataCommands,
  READ,
  TWO_KEYS,
  WRITE,
  syntaxError,
  wrongArity,
} from './command.ts';
import type { Argv } from '../resp/argv.ts';
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import { type Scored, lengthOf } from '../stored/sorted-run.ts';
import type { View } from '../view/view.ts';
import { drawingWithContents } from './draws.ts';
import { reading, removeMembers, removing, scanning } from './members.ts';
import {
  type Range,
  type RangeKind,
  nameRange,
  parseNameSpan,
  parseRangeQuery,
  parseScore,
  parseSpan,
  rankRange,
  scoreRange,
} from './ranges.ts';

const ADD_OPTIONS = new Set(['NX', 'XX', 'GT', 'LT', 'CH', 'INCR']);

export const SORTED_SET_COMMANDS: DataCommands = {
  zadd: { arity: -4, flags: WRITE, run: (view, [key, ...args]) => add(view, key, args) },
  zincrby: { arity: 4, flags: WRITE, run: (view, [key, ...args]) => add(view, key, ['INCR', ...args]) },
  zrem: removing('zset'),
  zremrangebyscore: removingRange(scoreRange),
  zremrangebyrank: removingRange(rankRange),
  zremrangebylex: removingRange(nameRange),
  zscore: reading('zset', 3, (members, [name]) => scoreReply(members.get(name))),
  zmscore: reading('zset', -3, (members, names) => names.map((name) => scoreReply(members.get(name)))),
  zcard: reading('zset', 2, (members) => members.size),
  zcount: { arity: 4, flags: READ, readsOneValue: true, run: count },
  zrank: { arity: -3, flags: READ, readsOneValue: true, run: rank },
  zrevrank: { arity: -3, flags: READ, readsOneValue: true, run: rank },
  zrange: readingRange(undefined),
  zrevrange: readingRange({ by: 'rank', isReversed: true }),
  zrangebyscore: readingRange({ by: 'score', isReversed: false }),
  zrevrangebyscore: readingRange({ by: 'score', isReversed: true }),
  zrangebylex: readingRange({ by: 'name', isReversed: false }),
  zrevrangebylex: readingRange({ by: 'name', isReversed: true }),
  zrangestore: { arity: -5, flags: WRITE, keys: TWO_KEYS, run: storeRange },
  zlexcount: { arity: 4, flags: READ, readsOneValue: true, run: countNames },
  zrandmember: drawingWithContents('zset', 'WITHSCORES'),
  zscan: scanning('zset'),
};

function add(view: View, key: Bytes, args: Argv): Reply {
  const { options, entries } = parseAdd(args);
  const members = view.members(key, 'zset');
  members.openLeavesOf(entries.map(([name]) => name));
  const countBefore = members.size;
  let changedCount = 0;
  let lastScore: number | undefined;
  for (const [name, given] of entries) {
    const before = members.get(name);
    lastScore = nextScore(options, before, given);
    if (lastScore === undefined || lastScore === before) continue;
    // Normalize -0 to 0, because the storage format has no negative zero.
    members.set(name, lastScore === 0 ? 0 : lastScore);
    changedCount += 1;
  }
  if (changedCount > 0) view.saveMembers(key, members);
  if (options.has('INCR')) return scoreReply(lastScore);
  return options.has('CH') ? changedCount : members.size - countBefore;
}

/** [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...] */
function parseAdd(args: Argv): {
  readonly options: ReadonlySet<string>;
  readonly entries: readonly Scored[];
} {
  const optionCount = args.findIndex((arg) => !ADD_OPTIONS.has(arg.toUpperCase()));
  const pairs = args.slice(optionCount);
  if (optionCount < 0 || pairs.length % 2 !== 0) throw syntaxError();
  const options = new Set(args.slice(0, optionCount).map((arg) => arg.toUpperCase()));
  if (options.has('NX') && options.has('XX')) {
    throw new ReplyError('ERR XX and NX options at the same time are not compatible');
  }
  if (['GT', 'LT', 'NX'].filter((option) => options.has(option)).length > 1) {
    throw new ReplyError('ERR GT, LT, and/or NX options at the same time are not compatible');
  }
  if (options.has('INCR') && pairs.length > 2) {
    throw new ReplyError('ERR INCR option supports a single increment-element pair');
  }
  const entries: Scored[] = [];
  for (let index = 0; index < pairs.length; index += 2) {
    entries.push([pairs[index + 1]!, parseScore(pairs[index]!)]);
  }
  return { options, entries };
}

/** Returns a member's score after ZADD, or undefined if NX, XX, GT or LT prevents the update. */
function nextScore(
  options: ReadonlySet<string>,
  before: number | undefined,
  given: number,
): number | undefined {
  if (before === undefined) return options.has('XX') ? undefined : given;
  if (options.has('NX')) return undefined;
  const score = options.has('INCR') ? before + given : given;
  if (Number.isNaN(score)) throw new ReplyError('ERR resulting score is not a number (NaN)');
  const isRefused = (options.has('GT') && score <= before) || (options.has('LT') && score >= before);
  return isRefused ? undefined : score;
}

function scoreReply(score: number | undefined): Reply {
  return score === undefined ? null : { double: score };
}

function removingRange(parseRange: (from: Bytes, through: Bytes) => Range): DataCommand {
  return {
    arity: 4,
    flags: WRITE,
    run(view, [key, from, through]) {
      const range = parseRange(from, through);
      const names = range(view.members(key, 'zset')).map(([name]) => name);
      return removeMembers(view, key, 'zset', names);
    },
  };
}

function count(view: View, [key, min, max]: Arguments): Reply {
  const span = parseSpan(min, max);
  return view.members(key, 'zset').order.count(span);
}

function countNames(view: View, [key, min, max]: Arguments): Reply {
  const names = parseNameSpan(min, max);
  return lengthOf(view.members(key, 'zset').order.slicesOf(names));
}

/** ZRANK key member [WITHSCORE] */
function rank(view: View, [key, member, ...options]: Arguments, commandName: string): Reply {
  if (options.length > 1) throw wrongArity(commandName);
  const hasScore = options.length > 0;
  if (hasScore && options[0].toUpperCase() !== 'WITHSCORE') throw syntaxError();
  const members = view.members(key, 'zset');
  const score = members.get(member);
  if (score === undefined) return hasScore ? { isNullArray: true } : null;
  const lowerCount = members.order.rankOf([member, score]);
  const index = commandName === 'zrank' ? lowerCount : members.size - 1 - lowerCount;
  return hasScore ? [index, scoreReply(score)] : index;
}

function readingRange(kind: RangeKind | undefined): DataCommand {
  return {
    arity: -4,
    flags: READ,
    readsOneValue: true,
    run(view, [key, ...args]) {
      const { range, hasScores } = parseRangeQuery(args, kind);
      return scoredReply(range(view.members(key, 'zset')), hasScores);
    },
  };
}

export function scoredReply(members: readonly Scored[], hasScores: boolean): Reply {
  if (!hasScores) return members.map(([name]) => name);
  return { pairs: members.map(([name, score]) => [name, scoreReply(score)]) };
}

/** ZRANGESTORE destination source start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] */
function storeRange(view: View, [destination, source, ...args]: Arguments): Reply {
  const { range } = parseRangeQuery(args, undefined, { allowsScores: false });
  return storeScored(view, destination, range(view.members(source, 'zset')));
}

/** Overwrites the key with a sorted set, and returns the number of members. A score of -0 is stored as 0. */
export function storeScored(view: View, key: Bytes, scored: Iterable<Readonly<Scored>>): number {
  const members = new Map(Iterator.from(scored).map(([name, score]) => [name, score === 0 ? 0 : score]));
  view.replaceMembers(key, 'zset', members);
  return members.size;
}
