/**
 * The union, intersection and difference of sorted sets. The members of a plain set count as having score 1.
 */
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import type { MemberMap } from '../stored/member-map.ts';
import { compareScored } from '../stored/sorted-run.ts';
import type { View } from '../view/view.ts';
import {
  type DataCommand,
  type DataCommands,
  ONE_KEY,
  READ,
  WRITE,
  countedKeys,
  parseCount,
  parseInteger,
  syntaxError,
} from './command.ts';
import { parseScore } from './ranges.ts';
import { scoredReply, storeScored } from './sorted-sets.ts';

type Aggregate = (total: number, score: number) => number;
type Combine = (query: Query) => Map<Bytes, number>;
type Option = 'WEIGHTS' | 'AGGREGATE' | 'WITHSCORES' | 'LIMIT';

interface Source {
  readonly members: MemberMap<'set' | 'zset'>;
  weight: number;
}

interface Query {
  readonly sources: readonly Source[];
  aggregate: Aggregate;
  hasScores: boolean;
  limit: number;
}

const AGGREGATES: Readonly<Record<string, Aggregate>> = {
  SUM: (total, score) => zeroIfNaN(total + score),
  MIN: (total, score) => (score < total ? score : total),
  MAX: (total, score) => (score > total ? score : total),
};
const WEIGHING: readonly Option[] = ['WEIGHTS', 'AGGREGATE'];

export const SORTED_COMBINATION_COMMANDS: DataCommands = {
  zunion: combining(union, WEIGHING),
  zinter: combining(intersection, WEIGHING),
  zdiff: combining(difference, []),
  zunionstore: storing(union, WEIGHING),
  zinterstore: storing(intersection, WEIGHING),
  zdiffstore: storing(difference, []),
  zintercard: {
    arity: -3,
    flags: READ,
    keys: countedKeys,
    run(view, args, name) {
      const query = parseQuery(view, args, name, ['LIMIT']);
      return Math.min(intersection(query).size, query.limit);
    },
  },
};

function combining(combine: Combine, options: readonly Option[]): DataCommand {
  return {
    arity: -3,
    flags: READ,
    keys: countedKeys,
    run(view, args, name): Reply {
      const query = parseQuery(view, args, name, [...options, 'WITHSCORES']);
      return scoredReply([...combine(query)].sort(compareScored), query.hasScores);
    },
  };
}

function storing(combine: Combine, options: readonly Option[]): DataCommand {
  return {
    arity: -4,
    flags: WRITE,
    keys: ([destination, ...args]) => [destination!, ...countedKeys(args)],
    fixedKeys: ONE_KEY,
    storesOneKeyAtMost: true,
    run: (view, [destination, ...args], name) =>
      storeScored(view, destination, combine(parseQuery(view, args, name, options))),
  };
}

/** numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM | MIN | MAX] [WITHSCORES] [LIMIT limit] */
function parseQuery(
  view: View,
  [countText, ...args]: Argv,
  command: string,
  allowed: readonly string[],
): Query {
  const count = Number(parseInteger(countText!));
  if (count < 1) throw new ReplyError(`ERR at least 1 input key is needed for '${command}' command`);
  if (count > args.length) throw syntaxError();
  const sources = args.slice(0, count).map((key): Source => ({
    members: view.members(key, view.typeOf(key) === 'set' ? 'set' : 'zset'),
    weight: 1,
  }));
  const query: Query = { sources, aggregate: AGGREGATES['SUM']!, hasScores: false, limit: Infinity };
  for (let index = count; index < args.length; index += 1) {
    const name = args[index]!.toUpperCase();
    const leftCount = args.length - index - 1;
    const next = (): Bytes => args[(index += 1)]!;
    if (!allowed.includes(name)) throw syntaxError();
    if (name === 'WITHSCORES') query.hasScores = true;
    else if (name === 'WEIGHTS' && leftCount >= count) {
      for (const source of sources) source.weight = parseScore(next(), 'ERR weight value is not a float');
    } else if (name === 'LIMIT' && leftCount > 0) {
      query.limit = parseCount(next(), "ERR LIMIT can't be negative") || Infinity;
    } else if (name === 'AGGREGATE' && leftCount > 0) query.aggregate = parseAggregate(next());
    else throw syntaxError();
  }
  return query;
}

function parseAggregate(text: Bytes): Aggregate {
  const aggregate = AGGREGATES[text.toUpperCase()];
  if (aggregate === undefined) throw syntaxError();
  return aggregate;
}

function union({ sources, aggregate }: Query): Map<Bytes, number> {
  const totals = new Map<Bytes, number>();
  for (const { members, weight } of bySize(sources)) {
    for (const [name, content] of members.entries()) {
      const score = zeroIfNaN(weight * Number(content));
      const total = totals.get(name);
      totals.set(name, total === undefined ? score : aggregate(total, score));
    }
  }
  return totals;
}

/**
 * Iterates over the smallest set and looks up its members in the others, to avoid reading large sets in full.
 */
function intersection({ sources, aggregate }: Query): Map<Bytes, number> {
  const [smallest, ...others] = bySize(sources);
  const totals = new Map<Bytes, number>();
  for (const [name, content] of smallest!.members.entries()) {
    if (!others.every(({ members }) => members.has(name))) continue;
    const scores = others.map(({ members, weight }) => weight * Number(members.get(name)));
    totals.set(name, scores.reduce(aggregate, zeroIfNaN(smallest!.weight * Number(content))));
  }
  return totals;
}

function difference({ sources: [first, ...others] }: Query): Map<Bytes, number> {
  const kept = first!.members.entries().filter(([name]) => !others.some(({ members }) => members.has(name)));
  return new Map(kept.map(([name, content]) => [name, Number(content)]));
}

/** Redis adds scores in this order, which affects floating-point rounding. */
function bySize(sources: readonly Source[]): Source[] {
  return sources.toSorted((one, other) => one.members.size - other.members.size);
}

/** As in Redis, inf - inf and 0 * inf are 0. */
function zeroIfNaN(score: number): number {
  return Number.isNaN(score) ? 0 : score;
}
