import {
  ALL_KEYS,
  type Arguments,
  type DataCommand,
  type DataCommands,
  READ,
  TWO_KEYS,
  WRITE,
  countedKeys,
  parseCount,
  parseInteger,
  parsePositive,
  syntaxError,
} from './command.ts';
import type { Argv } from '../resp/argv.ts';
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import type { View } from '../view/view.ts';
import { drawNames } from './draws.ts';
import { reading, removeMembers, removing, scanning } from './members.ts';
import type { MemberMap } from '../stored/member-map.ts';

const NOT_POSITIVE = 'ERR value is out of range, must be positive';

type Combine = (sets: readonly MemberMap<'set'>[]) => Bytes[];

const union: Combine = (sets) => [...new Set(sets.flatMap((set) => set.keys()))];
/**
 * Iterates over the smallest set and looks up its members in the others, to avoid reading large sets in full.
 */
const intersection: Combine = (sets) => {
  const [smallest, ...others] = sets.toSorted((one, other) => one.size - other.size);
  return smallest!.keys().filter((name) => others.every((other) => other.has(name)));
};
const difference: Combine = ([first, ...others]) =>
  first!.keys().filter((name) => !others.some((other) => other.has(name)));

export const SET_COMMANDS: DataCommands = {
  sadd: { arity: -3, flags: WRITE, run: (view, [key, ...names]) => add(view, key, names) },
  srem: removing('set'),
  spop: { arity: -2, flags: WRITE, run: pop },
  smove: { arity: 4, flags: WRITE, keys: TWO_KEYS, run: move },
  smembers: reading('set', 2, (members) => ({ set: members.keys() })),
  sismember: reading('set', 3, (members, [name]) => Number(members.has(name))),
  smismember: reading('set', -3, (members, names) => names.map((name) => Number(members.has(name)))),
  scard: reading('set', 2, (members) => members.size),
  srandmember: { arity: -2, flags: READ, run: draw },
  sscan: scanning('set'),
  sunion: combining(union),
  sinter: combining(intersection),
  sintercard: { arity: -3, flags: READ, keys: countedKeys, run: countCommon },
  sdiff: combining(difference),
  sunionstore: storing(union),
  sinterstore: storing(intersection),
  sdiffstore: storing(difference),
};

function add(view: View, key: Bytes, names: Argv): number {
  const members = view.members(key, 'set');
  const countBefore = members.size;
  for (const name of names) {
    if (!members.has(name)) members.set(name, true);
  }
  if (members.size > countBefore) view.saveMembers(key, members);
  return members.size - countBefore;
}

/** SPOP key [count] */
function pop(view: View, [key, ...options]: Arguments): Reply {
  const count = parseDrawCount(options, NOT_POSITIVE);
  if (count !== undefined && count < 0) throw new ReplyError(NOT_POSITIVE);
  const names = drawNames(view, view.members(key, 'set'), count ?? 1);
  removeMembers(view, key, 'set', names);
  return count === undefined ? (names[0] ?? null) : { set: names };
}

/** SRANDMEMBER key [count] */
function draw(view: View, [key, ...options]: Arguments): Reply {
  const count = parseDrawCount(options);
  const names = drawNames(view, view.members(key, 'set'), count ?? 1);
  return count === undefined ? (names[0] ?? null) : names;
}

function parseDrawCount([count, ...rest]: Argv, message?: string): number | undefined {
  if (rest.length > 0) throw syntaxError();
  return count === undefined ? undefined : Number(parseInteger(count, message));
}

function move(view: View, [from, to, name]: Arguments): Reply {
  const source = view.members(from, 'set');
  if (source.size === 0) return 0;
  // Check the destination's type first, so that a WRONGTYPE error leaves the source unchanged.
  view.members(to, 'set');
  if (from === to || !source.has(name)) return Number(source.has(name));
  add(view, to, [name]);
  return removeMembers(view, from, 'set', [name]);
}

function combining(combine: Combine): DataCommand {
  return {
    arity: -2,
    flags: READ,
    keys: ALL_KEYS,
    run: (view, keys) => ({ set: combined(view, keys, combine) }),
  };
}

/** SINTERCARD count key [key ...] [LIMIT limit] */
function countCommon(view: View, [countText, ...args]: Arguments): Reply {
  const count = parsePositive(countText, 'ERR numkeys should be greater than 0');
  if (count > args.length) throw new ReplyError("ERR Number of keys can't be greater than number of args");
  let limit = Infinity;
  for (let index = count; index < args.length; index += 2) {
    if (args[index]!.toUpperCase() !== 'LIMIT' || index + 1 === args.length) throw syntaxError();
    limit = parseCount(args[index + 1]!, "ERR LIMIT can't be negative") || Infinity;
  }
  return Math.min(combined(view, args.slice(0, count), intersection).length, limit);
}

/** SUNIONSTORE, SINTERSTORE and SDIFFSTORE: destination key [key ...] */
function storing(combine: Combine): DataCommand {
  return {
    arity: -3,
    flags: WRITE,
    keys: ALL_KEYS,
    storesOneKeyAtMost: true,
    run(view, [destination, ...keys]) {
      const names = combined(view, keys, combine);
      view.replaceMembers(destination, 'set', new Map(names.map((name) => [name, true])));
      return names.length;
    },
  };
}

function combined(view: View, [firstKey, ...otherKeys]: Argv, combine: Combine): Bytes[] {
  return combine([firstKey!, ...new Set(otherKeys)].map((key) => view.members(key, 'set')));
}
